package keys

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"unicode/utf8"

	"github.com/peerhq/peer/internal/base/hint"
	"github.com/peerhq/peer/internal/base/sandbox"
	"github.com/peerhq/peer/internal/base/secret"
	"github.com/peerhq/peer/internal/base/textfile"
)

const (
	newKeyBytes     = 32
	maxKeys         = 16        // kept small, because decrypting a packet may try every key
	maxKeyFileBytes = 64 * 1024 // room for maxKeys and many comments

	// missingKeyFix is the advice for a file without a valid key. It recommends copying, because a
	// newly generated key would cut the host off from an existing cluster.
	missingKeyFix = "copy the line from another member's key file; if this is a new cluster, create a key with: peer keygen"
)

// ReadFile returns the gossip keys in the file at path. The first key encrypts, and all keys
// decrypt. The file has one key on each line, in base64, of 16, 24 or 32 bytes; '#' begins a
// comment. A file is refused if its permissions expose it to other users, if it has no key, or if
// it has other content. The error suggests a fix, and never quotes the content.
func ReadFile(path string) ([][]byte, error) {
	data, err := secret.ReadRegular(path)
	if errors.Is(err, fs.ErrNotExist) && sandbox.Hint(path, err) == "" && !secret.IsMisplacedKey(path) {
		return nil, fmt.Errorf("read key file: %w: copy another member's key file to it; if this is a new cluster, create a key with: %s",
			err, hint.Line("peer keygen -o %v", path))
	}
	if err != nil {
		return nil, fmt.Errorf("read key file: %w", err)
	}
	return parseFile(path, data)
}

func parseFile(path string, data []byte) ([][]byte, error) {
	keys, err := parseKeys(data)
	if err != nil {
		return nil, fmt.Errorf("read key file %s: %w", path, err)
	}
	return keys, nil
}

// ReadFileFS is like ReadFile for a file in fsys, which has no permissions to check.
func ReadFileFS(fsys FS, path string) ([][]byte, error) {
	data, err := fsys.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("read key file: %w", err)
	}
	return parseFile(path, textfile.Decode(data))
}

// Generate generates a gossip key of 32 bytes from random. It returns the key in base64, as a line
// for ReadFile without the newline.
func Generate(random io.Reader) (string, error) {
	key, err := generateKey(random)
	if err != nil {
		return "", err
	}
	return base64.StdEncoding.EncodeToString(key), nil
}

// parseKeys returns the keys in the content of a key file without duplicates, or an error
// that lists the bad lines.
func parseKeys(data []byte) ([][]byte, error) {
	if len(data) > maxKeyFileBytes {
		return nil, fmt.Errorf("it is larger than %d bytes: keep one base64 key per line and nothing else in it", maxKeyFileBytes)
	}
	var keys [][]byte
	var errs []error
	number := 0
	for line := range bytes.Lines(data) {
		number++
		line, _, _ = bytes.Cut(line, []byte("#"))
		line = bytes.TrimSpace(line)
		if len(line) == 0 {
			continue
		}
		key, err := parseKey(line)
		if err != nil {
			if len(errs) < maxKeys {
				errs = append(errs, fmt.Errorf("line %d: %w", number, err))
			}
			continue
		}
		if !containsKey(keys, key) {
			keys = append(keys, key)
		}
	}
	switch {
	case len(errs) > 0 && len(data) == newKeyBytes && !utf8.Valid(data):
		return nil, errors.New("it holds the key's raw bytes, not its base64 line: in a Kubernetes Secret put the line under stringData, not data")
	case len(errs) > 0:
		return nil, errors.Join(errs...)
	case len(keys) == 0:
		return nil, errors.New("it holds no key: " + missingKeyFix)
	case len(keys) > maxKeys:
		return nil, fmt.Errorf("it holds %d keys: remove old ones, %d is the limit", len(keys), maxKeys)
	}
	return keys, nil
}

func parseKey(line []byte) ([]byte, error) {
	key, err := base64.StdEncoding.Strict().DecodeString(string(line))
	if err != nil {
		// Do not wrap err: it might quote the key.
		return nil, errors.New("not a base64 key: " + missingKeyFix)
	}
	switch len(key) {
	case 16, 24, 32:
		return key, nil
	}
	return nil, fmt.Errorf("a key of %d bytes: it must have 16, 24 or 32; `peer keygen` creates a 32-byte key", len(key))
}

func containsKey(keys [][]byte, key []byte) bool {
	for _, k := range keys {
		if bytes.Equal(k, key) {
			return true
		}
	}
	return false
}

// generateKey returns a new gossip key.
func generateKey(random io.Reader) ([]byte, error) {
	key := make([]byte, newKeyBytes)
	if _, err := io.ReadFull(random, key); err != nil {
		return nil, fmt.Errorf("generate a key: %w", err)
	}
	return key, nil
}
