package config

import (
	"fmt"
	"io"
	"os"
	"sync"
	"syscall"
)

// pipeCache maps the path of a pipe to the []byte that was last read from it.
var pipeCache sync.Map

// readRepeatable reads a file of at most maxFileSize bytes. For a pipe that is already drained
// it returns the earlier contents: commands and reloads read the settings more than once, and
// must not fall back to the defaults.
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
	// After an oversized read, the pipe holds only the remainder of that input.
	if !isCached || len(cached.([]byte)) <= maxFileSize {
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
