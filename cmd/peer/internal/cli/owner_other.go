//go:build !unix

package cli

import (
	"os"
)

// chownToDirOwner does nothing: on this system a new file inherits the directory's permissions.
func chownToDirOwner(string, *os.File) error { return nil }
