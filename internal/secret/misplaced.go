package secret

import (
	"encoding/base64"
	"io/fs"
	"os"
	"slices"
)

// FileAdvice follows a hint that suggests a setting or flag for a secret's file. A user who only
// renamed it would put the secret where errors print it.
const FileAdvice = "Put the value into a private file, and name that file there"

// keyLengths are the sizes of a gossip key, in bytes.
var keyLengths = []int{16, 24, 32}

// IsMisplacedKey reports whether path is a key in base64 that was given in place of its file. Such a
// path must not be printed.
func IsMisplacedKey(path string) bool {
	key, err := base64.StdEncoding.DecodeString(path)
	if err != nil || !slices.Contains(keyLengths, len(key)) {
		return false
	}
	_, err = os.Lstat(path)
	return err != nil
}

// misplacedKeyError is the error of opening a path for which IsMisplacedKey is true.
type misplacedKeyError struct{}

func (misplacedKeyError) Error() string {
	return "there is no such file, and its name looks like a secret: put the secret into a private file, and name that file instead"
}

func (misplacedKeyError) Unwrap() error { return fs.ErrNotExist }
