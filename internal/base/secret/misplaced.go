package secret

import (
	"encoding/base64"
	"io/fs"
	"os"
	"regexp"
	"slices"
)

// FileAdvice follows a hint that suggests a setting or flag for a secret's file. A user who only
// renamed it would put the secret where errors print it.
const FileAdvice = "Put the value into a private file, and name that file there"

// keyLengths are the sizes of a gossip key, in bytes.
var keyLengths = []int{16, 24, 32}

// IsMisplacedKey reports whether path is a key in base64 that was given in place of its file. Such a
// path must not be printed.
//
// A key of 24 bytes has no padding, so any 32 letters, digits and slashes decode to one, including
// /run/secrets/peer/redis/password. A path therefore counts as a key only if neither its spelling
// nor the file system shows that it is a path.
func IsMisplacedKey(path string) bool {
	key, err := base64.StdEncoding.DecodeString(path)
	if err != nil || !slices.Contains(keyLengths, len(key)) {
		return false
	}
	if pathOfWords.MatchString(path) || startsInDirectory(path) {
		return false
	}
	_, err = os.Lstat(path)
	return err != nil
}

// word matches a name such as redis, Library, redisPassword2 or REDIS, or an empty name.
const word = `([A-Z0-9]*|[A-Z]?[a-z0-9]+([A-Z][a-z]{3}[a-z0-9]*)*)`

// pathOfWords matches words with slashes between them. Random keys mix upper and lower case, so only
// one in 500,000 keys of 24 bytes matches. Keys of the other sizes end in "=", and never match. A
// single word does not match either, because it may be a password in hexadecimal.
var pathOfWords = regexp.MustCompile(`^` + word + `(/` + word + `)+$`)

// topDirectory matches the first directory of a path, unless its name is so short that keys would
// often start with it. One in 17 million keys starts with a given three letters and a slash.
var topDirectory = regexp.MustCompile(`^/?[^/]{3,}/`)

// startsInDirectory reports whether the first directory of path exists, even if it is closed to this
// user.
func startsInDirectory(path string) bool {
	top := topDirectory.FindString(path)
	if top == "" {
		return false
	}
	_, err := os.Stat(top)
	return err == nil
}

// misplacedKeyError is the error of opening a path for which IsMisplacedKey is true.
type misplacedKeyError struct{}

func (misplacedKeyError) Error() string {
	return "there is no such file, and its name looks like a secret: put the secret into a private file, and name that file instead"
}

func (misplacedKeyError) Unwrap() error { return fs.ErrNotExist }
