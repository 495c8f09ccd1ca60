//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/peerhq/peer/agent/api"
)

// A tally is what one caller of a busy lock has achieved.
type tally struct {
	locks       float64
	longestWait float64 // in milliseconds
}

// A busyCaller takes and releases one lock again and again, for d.
type busyCaller func(d time.Duration) (tally, error)

// callerOf returns a caller that uses locked, which calls its argument under the lock.
func callerOf(locked func(f func()) error) busyCaller {
	return func(d time.Duration) (t tally, err error) {
		for end := time.Now().Add(d); err == nil && time.Now().Before(end); {
			asked := time.Now()
			recordWait := func() { t.longestWait = max(t.longestWait, time.Since(asked).Seconds()*1000) }
			err = locked(func() {
				t.locks++
				recordWait()
			})
			if errors.Is(err, context.DeadlineExceeded) {
				recordWait()
				err = nil
			}
		}
		return t, err
	}
}

// libraryWait ends the wait of a library that has missed a release, as rueidislock does after a slow response.
const libraryWait = 3 * time.Second

// libraryCaller returns a caller with connections of its own to Redis.
func libraryCaller(ctx context.Context, open func(string, time.Duration) (client, error), addr string) (busyCaller, error) {
	c, err := open(addr, 0)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, c.close)
	return callerOf(func(f func()) error {
		ctx, cancel := context.WithTimeout(ctx, libraryWait)
		defer cancel()
		h, err := c.lock(ctx, "busy")
		if err != nil {
			return err
		}
		f()
		return h.release()
	}), nil
}

// goCaller returns a caller that locks through the agent at socket.
func goCaller(ctx context.Context, socket string) (busyCaller, error) {
	agent, err := api.NewClient(socket)
	if err != nil {
		return nil, err
	}
	return callerOf(func(f func()) error {
		return agent.Do(ctx, "busy", api.LockOptions{Wait: time.Minute}, func(context.Context, uint64) error {
			f()
			return nil
		})
	}), nil
}

// processCaller returns a caller that is a process of its own, such as python/busy.py.
func processCaller(ctx context.Context, socket string, line ...string) (busyCaller, error) {
	cmd := command(ctx, []string{"PEER_HTTP_ADDR=" + socket, "PYTHONPATH=../../agent/api/python"}, line...)
	cmd.Stderr = os.Stderr
	input, inputErr := cmd.StdinPipe()
	output, outputErr := cmd.StdoutPipe()
	return func(d time.Duration) (t tally, err error) {
		fmt.Fprintln(input, d.Milliseconds())
		_, err = fmt.Fscanln(output, &t.locks, &t.longestWait)
		return t, err
	}, errors.Join(inputErr, outputErr, cmd.Start())
}
