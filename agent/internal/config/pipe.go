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

// readRepeatable reads a file of at most maxFileSize bytes. If path is a pipe that has already
// been read to its end, it returns the earlier contents. Commands and reloads read the settings
// more than once, and an empty second read would reset them to the defaults.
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
	// If the earlier read was cut off at the size limit, the pipe holds the rest of that input. Do
	// not read that rest as a new file.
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
