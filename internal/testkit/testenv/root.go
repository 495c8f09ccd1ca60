package testenv

import (
	"os"
	"path/filepath"
)

// ModuleRoot returns the nearest directory with a go.mod, from the working directory upwards. It
// panics if there is none.
func ModuleRoot() string {
	dir, err := os.Getwd()
	for ; err == nil && dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir
		}
	}
	panic("this test must run in its directory of the source tree")
}
