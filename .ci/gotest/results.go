package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// allowedSkip matches the reasons for which a test may be skipped: it belongs to another tier or
// phase, is started by hand, or is a known failure in testcluster/floor.
var allowedSkip = regexp.MustCompile(`PEER_TEST_TIER=\w+|without the race detector|by hand: |known failure: `)

// neverFlaky matches the output of failures that prove a bug even if they occur only once: data
// races, and broken mutual exclusion.
var neverFlaky = regexp.MustCompile(`DATA RACE|critical section:|overlap|two (holders|owners|leaders)|linearizable`)

// testID names a test or subtest. With an empty test it names the package.
type testID struct{ pkg, test string }

func (i testID) String() string { return strings.TrimSpace(i.pkg + " " + i.test) }

// topLevel returns the test of which i is a subtest, or i itself.
func (i testID) topLevel() testID {
	test, _, _ := strings.Cut(i.test, "/")
	return testID{i.pkg, test}
}

// parent returns the test or package that i is a direct part of.
func (i testID) parent() testID {
	slash := max(strings.LastIndex(i.test, "/"), 0)
	return testID{i.pkg, i.test[:slash]}
}

// result is the outcome of one test, subtest or package.
type result struct {
	testID
	action  string // pass, fail or skip; empty for a test that never ended
	seconds float64
	output  strings.Builder // a top-level test's output includes its subtests' output
}

func (r *result) retryable() bool {
	return r.test != "" && !neverFlaky.MatchString(r.output.String())
}

// results are the outcomes of one or several runs of go test.
type results struct {
	byID map[testID]*result
}

func (all *results) get(i testID) *result {
	if all.byID == nil {
		all.byID = map[testID]*result{}
	}
	if all.byID[i] == nil {
		all.byID[i] = &result{testID: i}
	}
	return all.byID[i]
}

func (all *results) sorted() []*result {
	return slices.SortedFunc(maps.Values(all.byID), func(a, b *result) int {
		return cmp.Or(cmp.Compare(a.pkg, b.pkg), cmp.Compare(a.test, b.test))
	})
}

// read records the events of go test -json, and writes a summary to out like go test without -v.
func (all *results) read(events io.Reader, out io.Writer) error {
	decoder := json.NewDecoder(events)
	for {
		var e struct {
			Action, Package, Test, Output string
			Elapsed                       float64
		}
		err := decoder.Decode(&e)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if e.Package == "" {
			fmt.Fprint(out, e.Output) // compiler output
			continue
		}
		r := all.get(testID{e.Package, e.Test})
		switch e.Action {
		case "output":
			r.output.WriteString(e.Output)
			if top := r.topLevel(); top != r.testID {
				all.get(top).output.WriteString(e.Output)
			}
		case "pass", "fail", "skip":
			r.action = e.Action
			r.seconds = e.Elapsed
			all.report(r, out)
		}
	}
}

func (all *results) report(r *result, out io.Writer) {
	switch {
	case r.test == "" && r.action == "pass":
		fmt.Fprintf(out, "ok  \t%s\t%.3fs\n", r.pkg, r.seconds)
	case r.test == "" && r.action == "fail":
		for _, test := range all.sorted() {
			if test.pkg == r.pkg && test.action == "" && test.testID == test.topLevel() {
				fmt.Fprint(out, &test.output) // an unfinished test's output contains the panic or timeout
			}
		}
		fmt.Fprint(out, &r.output)
	case r.action == "fail" && r.testID == r.topLevel():
		fmt.Fprint(out, &r.output)
	}
}

// merge adds the results of another phase. A pass in any phase counts.
func (all *results) merge(other *results) {
	for i, r := range other.byID {
		if known := all.get(i); known.action != "pass" {
			known.action = r.action
		}
	}
}

// failures returns the top-level tests that have failed. It also returns each package that has
// failed without one, or in which a panic or timeout kept other tests from ending.
func (all *results) failures() []*result {
	var failed []*result
	explained := map[string]bool{}
	aborted := map[string]bool{}
	for _, r := range all.sorted() {
		if r.action == "" || strings.Contains(r.output.String(), "\npanic: ") {
			aborted[r.pkg] = true
		}
		if r.test != "" && r.action == "fail" && r.testID == r.topLevel() {
			failed = append(failed, r)
			explained[r.pkg] = true
		}
	}
	for _, r := range all.sorted() {
		unexplained := !explained[r.pkg] || aborted[r.pkg]
		if r.test == "" && r.action == "fail" && unexplained {
			failed = append(failed, r)
		}
	}
	return failed
}

func (all *results) forbiddenSkips() []*result {
	return slices.DeleteFunc(all.sorted(), func(r *result) bool {
		return r.test == "" || r.action != "skip" || allowedSkip.MatchString(r.output.String())
	})
}

// passed counts the top-level tests that have passed.
func (all *results) passed() (n int) {
	for i, r := range all.byID {
		if i.test != "" && i == i.topLevel() && r.action == "pass" {
			n++
		}
	}
	return n
}

// unfinished returns the tests that have not passed, and the tests and packages above them.
func (all *results) unfinished() map[testID]bool {
	open := map[testID]bool{}
	for i, r := range all.byID {
		if r.action == "pass" {
			continue
		}
		for ; i.test != ""; i = i.parent() {
			open[i] = true
		}
		open[i] = true
	}
	return open
}

// finished reports whether pkg has run, and has no test left.
func (all *results) finished(pkg string) bool {
	return all.byID[testID{pkg: pkg}] != nil && !all.unfinished()[testID{pkg: pkg}]
}

// patterns returns values for -run and -skip that exclude the passed tests. run matches the
// unfinished top-level tests, and skip matches their finished subtests. A name that is unfinished
// in any package is not skipped. Naming all passed tests in -skip would cost seconds, because
// go test compiles each alternative again for each test.
func (all *results) patterns() (run, skip string) {
	open := all.unfinished()
	openNames := map[string]bool{}
	for i := range open {
		openNames[i.test] = true
	}
	var tests, patterns []string
	for _, r := range all.sorted() {
		if r.test != "" && r.testID == r.topLevel() && open[r.testID] {
			tests = append(tests, r.test)
		}
		if r.testID == r.topLevel() || openNames[r.test] || !open[r.parent()] {
			continue
		}
		levels := strings.Split(r.test, "/")
		for i, level := range levels {
			levels[i] = "^" + regexp.QuoteMeta(level) + "$"
		}
		patterns = append(patterns, strings.Join(levels, "/"))
	}
	return "^(" + strings.Join(tests, "|") + ")$", strings.Join(patterns, "|")
}

func (all *results) printLongest(out io.Writer, n int) {
	tests := slices.DeleteFunc(all.sorted(), func(r *result) bool { return r.test == "" || r.testID != r.topLevel() })
	slices.SortStableFunc(tests, func(a, b *result) int { return cmp.Compare(b.seconds, a.seconds) })
	for _, r := range tests[:min(n, len(tests))] {
		fmt.Fprintf(out, "%6.1f s  %s\n", r.seconds, r)
	}
}
