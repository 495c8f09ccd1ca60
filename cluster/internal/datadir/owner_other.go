//go:build !unix

package datadir

import "os"

// preserveOwner does nothing: on this system a new file inherits its permissions from the directory.
func preserveOwner(string, *os.File) {}
