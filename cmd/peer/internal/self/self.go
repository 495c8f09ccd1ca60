// Package self starts this program again, as the guard of a command or of a switch.
package self

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
)

// Path returns the path of this program. On Linux it stays valid if the file is replaced or removed.
func Path() (string, error) {
	if runtime.GOOS != "linux" {
		return os.Executable()
	}
	const path = "/proc/self/exe"
	if _, err := os.Lstat(path); err != nil {
		return "", fmt.Errorf("%w: mount /proc", err)
	}
	return path, nil
}

// Detached returns a command that runs this program under name, without arguments. On Unix, no signal for this
// process's group or terminal reaches it.
func Detached(name string) (*exec.Cmd, error) {
	path, err := Path()
	if err != nil {
		return nil, err
	}
	return &exec.Cmd{Path: path, Args: []string{name}, SysProcAttr: ownSession()}, nil
}
