//go:build unix

package cron

import (
	"os"
	"syscall"
)

// inheritedFile returns the descriptor fd, and keeps the job from inheriting it under that number.
func inheritedFile(fd int) *os.File {
	syscall.CloseOnExec(fd)
	return os.NewFile(uintptr(fd), "output")
}
