//go:build !unix

package secret

import "io/fs"

// hasPrivateMode reports every file as private, because on these systems the mode bits do not say
// who may read a file.
func hasPrivateMode(fs.FileInfo) bool { return true }
