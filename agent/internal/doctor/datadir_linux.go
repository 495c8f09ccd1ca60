package doctor

import (
	"os"

	"golang.org/x/sys/unix"
)

// createUnnamed creates a file in dir that is never listed, and that disappears when it is closed.
func createUnnamed(dir string) (*os.File, error) {
	return os.OpenFile(dir, os.O_WRONLY|unix.O_TMPFILE, 0o600)
}
