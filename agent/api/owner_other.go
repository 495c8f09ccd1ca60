//go:build !unix

package api

import "io/fs"

func owner(fs.FileInfo) int { return -1 }
