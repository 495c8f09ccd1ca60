package httpserver

import (
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// readProcStatus returns the parent of process p, and p's PID in each PID namespace from the
// agent's down to p's own. It returns zero values if /proc has no such process.
func readProcStatus(p int) (parent int, ids []string) {
	return readProcessFields(fmt.Sprintf("/proc/%d/status", p))
}

// readPidfdIDs returns the IDs of readProcStatus from the description of a pidfd, which is among this
// process's own files in /proc. It returns nil before Linux 5.5.
func readPidfdIDs(p int) []string {
	fd, err := unix.PidfdOpen(p, 0)
	if err != nil {
		return nil
	}
	defer unix.Close(fd)
	_, ids := readProcessFields(fmt.Sprintf("/proc/self/fdinfo/%d", fd))
	return ids
}

// readProcessFields returns the fields PPid and NSpid of a file in /proc.
func readProcessFields(path string) (parent int, ids []string) {
	b, err := os.ReadFile(path)
	if err != nil {
		return 0, nil
	}
	for line := range strings.Lines(string(b)) {
		key, value, _ := strings.Cut(line, ":")
		switch key {
		case "PPid":
			_, _ = fmt.Sscan(value, &parent)
		case "NSpid":
			ids = strings.Fields(value)
		}
	}
	return parent, ids
}
