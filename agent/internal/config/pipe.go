package config

import (
	"fmt"
	"io"
	"os"
	"sync"
	"syscall"
)

// pipeCache has what pipes gave when they were read last, by their path.
var pipeCache sync.Map

// readRepeatable reads a file of at most maxFileSize. A pipe that is at its end gives what it gave
// before: commands and reloads read the settings again, and must not get the defaults then.
func readRepeatable(path string) ([]byte, error) {
	cached, isCached := pipeCache.Load(path)
	flag := os.O_RDONLY
	if isCached {
		flag |= syscall.O_NONBLOCK // a named pipe would wait for another writer
	}
	f, err := os.OpenFile(path, flag, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var data []byte
	if !isCached || len(cached.([]byte)) <= maxFileSize { // else the pipe has only the rest
		if data, err = io.ReadAll(io.LimitReader(f, maxFileSize+1)); err != nil {
			return nil, err
		}
	}
	if fi, err := f.Stat(); err == nil && !fi.Mode().IsRegular() {
		if isCached && len(data) == 0 {
			data = cached.([]byte)
		}
		pipeCache.Store(path, data)
	}
	if len(data) > maxFileSize {
		return nil, fmt.Errorf("%s: %w", path, errTooLarge)
	}
	return data, nil
}
