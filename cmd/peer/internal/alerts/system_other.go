//go:build !unix

package alerts

import (
	"os"
	"os/exec"
)

// Other systems have neither flock nor process groups.

func lockFile(*os.File) {}

func killWithChildren(*exec.Cmd) {}
