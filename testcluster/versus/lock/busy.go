//go:build linux

package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

const (
	busyCallers = 6
	busyAgents  = 3
	fastPoll    = time.Millisecond
)

// A busyRow is a line of the table of -busy: one way for six callers to share a lock.
type busyRow struct {
	title     string
	isLibrary bool
	warmUp    time.Duration
	open      func(caller int) (busyCaller, error)

	callers               []busyCaller
	rate, wait, jainIndex figures
}

// busyRows returns the rows for the Redis at addr, and for its agents.
func busyRows(ctx context.Context, addr string, sockets []string) []*busyRow {
	direct := func(open func(string, time.Duration) (client, error)) func(int) (busyCaller, error) {
		return func(int) (busyCaller, error) { return libraryCaller(ctx, open, addr) }
	}
	process := func(line ...string) func(int) (busyCaller, error) {
		return func(int) (busyCaller, error) { return processCaller(ctx, sockets[0], line...) }
	}
	return []*busyRow{
		{title: "ours: Go, directly", open: direct(openOurs)},
		{title: "ours: Go, one agent", open: func(int) (busyCaller, error) { return goCaller(ctx, sockets[0]) }},
		{title: "ours: Go, three agents", open: func(i int) (busyCaller, error) { return goCaller(ctx, sockets[i%len(sockets)]) }},
		{title: "ours: Python, one agent", open: process("python3", "-B", "python/busy.py"), warmUp: time.Second},
		{title: "ours: Node, one agent", open: process("node", "node/busy.mjs"), warmUp: 10 * time.Second}, // for V8
		{title: "redsync, polling each ms", open: direct(openFastRedsync), isLibrary: true},
		{title: "redislock, polling each ms", open: direct(openFastRedislock), isLibrary: true},
		{title: "redsync, defaults", open: direct(openRedsync), isLibrary: true},
		{title: "redislock, polling each 100 ms", open: direct(openRedislock), isLibrary: true},
		{title: "rueidislock, defaults", open: direct(openRueidislockAsIs), isLibrary: true},
	}
}

// start opens the callers, and warms them up.
func (r *busyRow) start() error {
	for i := range busyCallers {
		caller, err := r.open(i)
		if err != nil {
			return err
		}
		r.callers = append(r.callers, caller)
	}
	_, err := r.contend(r.warmUp + 500*time.Millisecond)
	return err
}

func (r *busyRow) contend(d time.Duration) ([]tally, error) {
	tallies := make([]tally, len(r.callers))
	err := crowd(len(r.callers), func(i int) (err error) {
		tallies[i], err = r.callers[i](d)
		return err
	})
	return tallies, err
}

// measure adds one figure to each column. The rate leaves out the time after d, in which the last callers
// wait for their next poll.
func (r *busyRow) measure(d time.Duration) error {
	tallies, err := r.contend(d)
	var locks, squares, longestWait float64
	for _, t := range tallies {
		locks += t.locks
		squares += t.locks * t.locks
		longestWait = max(longestWait, t.longestWait)
	}
	r.rate = append(r.rate, figure{value: locks / d.Seconds()})
	r.wait = append(r.wait, figure{value: longestWait})
	r.jainIndex = append(r.jainIndex, figure{value: locks * locks / (busyCallers * squares)})
	return err
}

// compareBusy prints how six callers share one lock that is 1 ms away.
func compareBusy(ctx context.Context, s settings) error {
	srv, err := startServer(ctx)
	if err != nil {
		return err
	}
	defer srv.stop()
	distant, err := startProxy(srv.addr, time.Millisecond)
	if err != nil {
		return err
	}
	defer distant.close()
	ctx, stopCallers := context.WithCancel(ctx)
	defer stopCallers()
	var sockets []string
	for i := range busyAgents {
		sockets = append(sockets, filepath.Join(srv.dir, fmt.Sprint(i, ".sock")))
		if err := startAgent(ctx, s.busy, sockets[i], distant.addr); err != nil {
			return err
		}
	}
	rows := busyRows(ctx, distant.addr, sockets)
	for _, r := range rows {
		if err := r.start(); err != nil {
			return fmt.Errorf("%s: %w", r.title, err)
		}
	}
	for round := range s.rounds {
		for _, r := range rows {
			if err := r.measure(s.slice); err != nil {
				return fmt.Errorf("%s: %w", r.title, err)
			}
		}
		say("busy lock, round %d (load %.1f)", round+1, load())
	}
	printBusyRows(rows, s.md)
	return nil
}

func printBusyRows(rows []*busyRow, md bool) {
	var best figures
	for _, r := range rows {
		if r.isLibrary && (best == nil || median(r.rate.values()) > median(best.values())) {
			best = r.rate
		}
	}
	lines := [][]string{{"", "locks per second", "÷ best library", "longest wait", "Jain's index"}}
	for _, r := range rows {
		ratio := median(ratios(r.rate, best))
		lines = append(lines, []string{r.title, r.rate.cell(perSecond), fmt.Sprintf("%.2f", ratio), r.wait.cell(millis), r.jainIndex.cell(fraction)})
	}
	if md {
		markdown(os.Stdout, lines)
	} else {
		text(os.Stdout, lines)
	}
}
