// Package secret reads files that hold secrets, and checks that they are private: gossip keys,
// tokens, passwords and the keys of certificates. It also masks the secrets in URLs.
//
// A file is private if one of these holds:
//
//   - Only its owner has access (0600, 0400).
//   - It belongs to root, and besides root only its group may read it (0640, 0440). This lets
//     a service user read /etc/peer, and matches how systemd provides credentials.
//   - A container runtime has mounted it, whatever its mode: it is on a read-only file system
//     in memory (a Kubernetes Secret, 0644; a Docker Swarm secret, 0444), or it is a mount
//     by itself (Docker Compose, subPath). Then the mount decides who sees it.
//
// On Windows the mode does not tell who may read a file, and every file counts as private.
//
// Links are followed, and the rule applies to their target. The content may be UTF-8 or UTF-16
// with a byte order mark, with any line ends. Errors name the file and the fix, and never quote
// the content.
package secret

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/peerhq/peer/internal/base/hint"
	"github.com/peerhq/peer/internal/base/sandbox"
	"github.com/peerhq/peer/internal/base/textfile"
)

// maxBytes bounds the read if the path names the wrong file, such as /dev/urandom. A key with a
// long chain of certificates has some 20 KB.
const maxBytes = 1 << 20

// CheckPrivate returns an error if the file at path is not private, or cannot be found.
func CheckPrivate(path string) error {
	fi, err := os.Stat(path)
	if err != nil {
		return explainOpenError(path, err)
	}
	return checkFileInfo(path, fi)
}

func checkFileInfo(path string, fi fs.FileInfo) error {
	if !fi.Mode().IsRegular() || hasPrivateMode(fi) || isSecretMount(path) {
		return nil
	}
	return fmt.Errorf("%s is open to other users (mode %04o): %s", path, fi.Mode().Perm(), hint.Line("chmod 600 %s", path))
}

// Read returns the text in a private file. If path is a pipe, Read blocks until its writer closes
// it.
func Read(path string) ([]byte, error) {
	b, fi, err := readFile(path)
	if err == nil {
		err = checkFileInfo(path, fi)
	}
	if err != nil {
		return nil, err
	}
	return b, nil
}

// ReadRegular is like Read, for callers that read the file again later. It refuses a pipe.
func ReadRegular(path string) ([]byte, error) {
	if fi, err := os.Stat(path); err == nil && !fi.Mode().IsRegular() && !fi.IsDir() {
		return nil, fmt.Errorf("%s is not a regular file, and can be read only once: use a regular file", path)
	}
	return Read(path)
}

// ReadPassword returns the password in a private file, without the line ends around it. Spaces are
// part of the password.
func ReadPassword(path string) (string, error) {
	b, err := Read(path)
	return strings.Trim(string(b), "\r\n"), err
}

// Token returns the bearer token in a file: one line, without the surrounding white space, which
// HTTP cannot carry. It does not check that the file is private: only the server requires that, and
// it calls CheckPrivate itself.
func Token(path string) (string, error) {
	b, _, err := readFile(path)
	b = bytes.TrimSpace(b)
	switch {
	case err != nil:
		return "", err
	case len(b) == 0:
		return "", fmt.Errorf("%s is empty", path)
	case !utf8.Valid(b):
		return "", fmt.Errorf("%s is not UTF-8: save it as UTF-8", path)
	case bytes.ContainsFunc(b, unicode.IsControl):
		return "", fmt.Errorf("%s has more than one line, or control characters: write only the secret into it", path)
	}
	return string(b), nil
}

// readFile returns the decoded text of a file and its FileInfo. The FileInfo comes from the open
// file, because the path may be replaced at any time.
func readFile(path string) ([]byte, fs.FileInfo, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, nil, explainOpenError(path, err)
	}
	defer f.Close()
	fi, err := f.Stat()
	if err != nil {
		return nil, nil, err
	}
	if fi.IsDir() {
		return nil, nil, fmt.Errorf(
			"%s is a directory, not a regular file: use the path of the file itself (Docker creates a directory if a mount's source is missing)", path)
	}
	b, err := textfile.Read(f, maxBytes)
	if errors.Is(err, textfile.ErrTooLarge) {
		err = fmt.Errorf("%s is larger than %d bytes: write only the secret into it", path, maxBytes)
	}
	return b, fi, err
}

// explainOpenError adds the cause and the fix to the error of opening path.
func explainOpenError(path string, err error) error {
	if IsMisplacedKey(path) {
		return misplacedKeyError{}
	}
	if fix := sandbox.Hint(path, err); fix != "" {
		return fmt.Errorf("%w: %s", err, fix)
	}
	if target, linkErr := os.Readlink(path); linkErr == nil && errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: it is a link to %s, which is missing", err, target)
	}
	if errors.Is(err, fs.ErrPermission) && os.Geteuid() >= 0 {
		return fmt.Errorf("%w: if the agent runs as a user other than %d, run this command as that user or with sudo; "+
			"otherwise let this user read it and enter its directory: chown it, or set fsGroup in Kubernetes", err, os.Geteuid())
	}
	return err
}
