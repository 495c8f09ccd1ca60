//go:build linux

package main

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"time"
)

// simulatedCurves are for clusters that are too large for real agents on one machine.
var simulatedCurves = []curve{
	{id: "silent", title: "seconds until a silent\nmember is out of all views", scale: 1},
	{id: "bytes", title: "idle: bytes sent\na second and member", scale: 1},
	{id: "change", title: "the core: milliseconds\nof CPU for one change", scale: 1e-6, log: true},
}

var silentLine = regexp.MustCompile(`one silent: .* every view after (\S+)`)

// readSimulated returns the figures in the output of the scale test and BenchmarkOneEvent of
// package cluster.
func readSimulated(file string) (*table, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("read figures: %w", err)
	}
	t := newTable(binaries{})
	var size, ignored int
	var value float64
	add := func(id string) { t.add("ours", []sample{{Row: fmt.Sprint(id, "@", size), Value: value}}) }
	for line := range strings.Lines(string(text)) {
		is := func(format string, to ...any) bool {
			_, err := fmt.Sscanf(strings.TrimSpace(line), format, to...)
			return err == nil
		}
		switch silent := silentLine.FindStringSubmatch(line); {
		case is("=== RUN TestScaleKeepsConvergenceTimeAndTrafficWithinLimits/%d", &size):
		case is("%s idle, each sends %f", new(string), &value):
			add("bytes")
		case is("BenchmarkOneEvent/members=%d-%d %d %f ns/op", &size, &ignored, &ignored, &value):
			add("change")
		case silent != nil:
			d, _ := time.ParseDuration(silent[1])
			value = d.Seconds()
			add("silent")
		}
	}
	for _, c := range simulatedCurves {
		if len(t.points(c, "ours")) == 0 {
			return nil, fmt.Errorf("%s has no figures for %q: see go doc ./gossip", file, c.id)
		}
	}
	return t, nil
}
