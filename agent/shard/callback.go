package shard

import (
	"errors"
	"sync"
)

var errGoexit = errors.New("runtime.Goexit was called")

// catchGoexit calls f, and returns an error if f ends its goroutine, as t.Fatal does. Otherwise the
// Group would never learn that f has ended, and would keep a lock under which nothing runs.
func catchGoexit(f func() error) error {
	err := errGoexit
	var call sync.WaitGroup
	call.Go(func() { err = f() })
	call.Wait()
	return err
}
