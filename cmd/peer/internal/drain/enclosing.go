package drain

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
)

// enclosingProcesses returns the IDs of the processes that this one runs under. Without /proc it knows only the parent.
func enclosingProcesses() []int { return withAncestors(os.Getppid()) }

var parentLine = regexp.MustCompile(`(?m)^PPid:\s*(\d+)$`)

func withAncestors(pid int) (pids []int) {
	for pid > 1 {
		pids = append(pids, pid)
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
		match := parentLine.FindSubmatch(status)
		if match == nil {
			break
		}
		pid, _ = strconv.Atoi(string(match[1]))
	}
	return pids
}
