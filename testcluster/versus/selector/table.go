package main

import (
	"fmt"
	"io"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"text/tabwriter"
	"unicode/utf8"
)

// table holds the results for picks, updates or churn.
type table struct {
	head  []string
	lines [][]string
}

// print writes t, unless nothing is in it.
func (s settings) print(w io.Writer, t table) {
	if len(t.lines) == 0 {
		return
	}
	fmt.Fprintln(w)
	lines := append([][]string{t.head}, t.lines...)
	if s.md {
		for i, l := range lines {
			fmt.Fprintf(w, "| %s |\n", strings.Join(l, " | "))
			if i == 0 {
				fmt.Fprintf(w, "|%s\n", strings.Repeat("---|", len(l)))
			}
		}
		return
	}
	tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for i, l := range lines {
		fmt.Fprintln(tw, strings.ReplaceAll(strings.Join(l, "\t"), "**", ""))
		if i == 0 {
			var rule []string
			for _, c := range l {
				rule = append(rule, strings.Repeat("-", utf8.RuneCountInString(c)))
			}
			fmt.Fprintln(tw, strings.Join(rule, "\t"))
		}
	}
	tw.Flush()
}

// ns formats nanoseconds for display.
func ns(v float64) string {
	switch {
	case v < 10:
		return fmt.Sprintf("%.1f ns", v)
	case v < 10_000:
		return fmt.Sprintf("%.0f ns", v)
	case v < 10e6:
		return fmt.Sprintf("%.0f µs", v/1e3)
	}
	return fmt.Sprintf("%.0f ms", v/1e6)
}

// strip removes the unit from a result of ns, where the unit is clear from the context.
func strip(s string) string {
	return strings.TrimSuffix(s, " ns")
}

// median returns the median of v, or the upper middle value if the length is even.
func median(v []float64) float64 { return slices.Sorted(slices.Values(v))[len(v)/2] }

// version returns the version of a module that this program was built with.
func version(module string) string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return "unknown"
	}
	for _, m := range info.Deps {
		if m.Path == module {
			return strings.TrimPrefix(m.Version, "v")
		}
	}
	return "unknown"
}

// load is the machine's load average of the last minute, 0 where it is unknown.
func load() float64 {
	b, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		return 0
	}
	var one float64
	_, _ = fmt.Sscan(string(b), &one)
	return one
}
