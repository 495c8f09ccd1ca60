//go:build !unix

package secret

import "io/fs"

func privateMode(fs.FileInfo) bool { return true }
