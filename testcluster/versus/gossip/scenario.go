//go:build linux

package main

import (
	"slices"
	"time"
)

// scenario is an experiment that measures one or more rows.
type scenario struct {
	name string
	rows []string
	run  func(*lab) error
	// perRun is the number of samples per row that one run can take cheaply. It is 1 for slow
	// scenarios.
	perRun int
	// floor adds bare memberlist as a baseline, and runs all products at the same time so that the
	// machine's load affects them equally.
	floor bool
	// extra excludes the scenario from the default run.
	extra bool
	limit time.Duration // timeout for one run
}

// scenarios lists the scenarios in the order in which they run. It is filled by init, because
// workers look up their scenario in it.
var scenarios []scenario

func init() {
	scenarios = []scenario{
		{name: "nothing", run: func(*lab) error { return nil }, extra: true},
		{name: "mass", run: mass, perRun: 1, extra: true, limit: 5 * massLimit}, // see -mass
		{name: "crash", rows: []string{"kill"}, run: crash, perRun: 5, limit: 8 * time.Minute},
		{name: "cable", rows: []string{"cable"}, run: cable, perRun: 2, limit: 6 * time.Minute},
		{name: "idle", rows: []string{"rss", "cpu", "bytes"}, run: idle, perRun: 1, floor: true, limit: 5 * time.Minute},
	}
}

// wanted reports whether s measures one of the rows in ids. If ids is empty, it reports whether s
// is part of the default run.
func (s scenario) wanted(ids []string) bool {
	if len(ids) == 0 {
		return !s.extra
	}
	return slices.ContainsFunc(s.rows, func(id string) bool { return slices.Contains(ids, id) })
}
