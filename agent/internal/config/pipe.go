package config

import (
	"io"
	"os"
	"sync"
	"syscall"
)

// piped has what pipes gave when they were read last, by their path.
var piped sync.Map

// readAgain is os.ReadFile, but a pipe that is at its end gives what it gave before. Commands
// and reloads read the settings again, and must not get the defaults then.
func readAgain(path string) ([]byte, error) {
	if fi, err := os.Stat(path); err != nil || fi.Mode().IsRegular() {
		return os.ReadFile(path)
	}
	before, again := piped.Load(path)
	flag := os.O_RDONLY
	if again {
		flag |= syscall.O_NONBLOCK // a named pipe would wait for another writer
	}
	f, err := os.OpenFile(path, flag, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := io.ReadAll(f)
	switch {
	case err != nil:
		return nil, err
	case again && len(data) == 0:
		return before.([]byte), nil
	}
	piped.Store(path, data)
	return data, nil
}
