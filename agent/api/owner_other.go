//go:build !unix

package api

import "io/fs"

// owner and group return -1, because files have no unix owner on this system.
func owner(fs.FileInfo) int { return -1 }
func group(fs.FileInfo) int { return -1 }
