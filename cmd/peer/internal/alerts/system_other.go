//go:build !unix

package alerts

import (
	"os"
	"os/exec"
)

// Other systems have neither flock nor process groups.

func tryLock(*os.File) bool { return true }

func isolate(*exec.Cmd) {}
