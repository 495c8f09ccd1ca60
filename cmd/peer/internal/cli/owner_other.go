//go:build !unix

package cli

import (
	"os"
)

// chownToDirOwner does nothing: on this system a new file gets its rights from the directory.
func chownToDirOwner(string, *os.File) error { return nil }
