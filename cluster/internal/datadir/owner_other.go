//go:build !unix

package datadir

import "os"

// keepOwner does nothing: on this system a new file inherits its permissions from the directory.
func keepOwner(string, *os.File) {}
