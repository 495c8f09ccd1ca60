package userstate

import (
	"crypto/rand"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// A KeyFormat makes the line of a key file, and reads at least one key from such a file.
type KeyFormat struct {
	New  func(random io.Reader) (string, error)
	Read func(path string) ([][]byte, error)
}

// Key returns the gossip key that this user's agents share on this host, and creates it at the first
// call. If it cannot be stored, Key returns an error together with a key that no other agent has.
func (f KeyFormat) Key() ([]byte, error) { return f.keyIn(keyDirs()) }

func (f KeyFormat) keyIn(dirs []string) ([]byte, error) {
	errs := []error{errors.New("no private directory can hold it")}
	for _, dir := range dirs {
		key, err := f.readOrCreateKey(dir)
		if err == nil {
			return key, nil
		}
		errs = append(errs, err)
	}
	key := make([]byte, 32)
	_, _ = rand.Read(key) // it never fails
	return key, errors.Join(errs...)
}

func (f KeyFormat) readOrCreateKey(dir string) ([]byte, error) {
	if err := makePrivateDir(dir); err != nil {
		return nil, err
	}
	path := filepath.Join(dir, "loopback.key")
	if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
		if err := f.createKey(path); err != nil {
			return nil, err
		}
	}
	keys, err := f.Read(path)
	if err != nil {
		return nil, err
	}
	return keys[0], nil
}

// createKey links a complete file into place, so that agents that start together agree on one key.
func (f KeyFormat) createKey(path string) error {
	line, err := f.New(rand.Reader)
	if err != nil {
		return err
	}
	temp, err := writeTemp(filepath.Dir(path), line+"\n")
	if err != nil {
		return err
	}
	defer os.Remove(temp)
	if err := os.Link(temp, path); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}
