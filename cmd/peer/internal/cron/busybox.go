package cron

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// isUnderBusyBoxCrond reports whether BusyBox's crond is an ancestor of the process pid, or that process itself. proc is
// where the process file system is mounted. A crond that has ended is nobody's ancestor.
func isUnderBusyBoxCrond(proc, pid string) bool {
	for pid != "0" {
		status, err := os.ReadFile(filepath.Join(proc, pid, "status"))
		if err != nil {
			return false
		}
		line, _ := os.ReadFile(filepath.Join(proc, pid, "cmdline")) // unlike exe, every user may read it
		if isBusyBoxCrond(strings.Split(string(line), "\x00")) {
			return true
		}
		_, parent, _ := strings.Cut(string(status), "\nPPid:")
		if _, err := fmt.Sscan(parent, &pid); err != nil {
			return false
		}
	}
	return false
}

// isBusyBoxCrond reports whether args are the arguments of BusyBox's crond. cronie's has the same name.
func isBusyBoxCrond(args []string) bool {
	if filepath.Base(args[0]) != "crond" {
		return isBusyBox(args[0]) && len(args) > 1 && args[1] == "crond"
	}
	path, err := exec.LookPath(args[0])
	if err != nil {
		path = "/usr/sbin/crond" // cron's PATH may lack that directory
	}
	target, _ := filepath.EvalSymlinks(path)
	return isBusyBox(target) || isSameFile(path, filepath.Join(filepath.Dir(path), "busybox")) // BusyBox's own image has hard links
}

func isBusyBox(path string) bool { return strings.HasPrefix(filepath.Base(path), "busybox") }

func isSameFile(a, b string) bool {
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(infoA, infoB)
}
