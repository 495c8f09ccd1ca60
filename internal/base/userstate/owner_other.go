//go:build !unix

package userstate

import (
	"os"
	"path/filepath"
)

// keyDirs returns a directory in the user's profile, which Windows keeps private.
func keyDirs() []string {
	cache, err := os.UserCacheDir()
	if err != nil {
		return nil
	}
	return []string{filepath.Join(cache, "peer")}
}

func makePrivateDir(dir string) error { return os.MkdirAll(dir, 0o700) }

func belongsToAnotherUser(string) bool { return false }

func isForbidden(string) bool { return false }
