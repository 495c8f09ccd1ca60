//go:build linux

package main

import (
	"fmt"
	"math"
	"slices"
	"strings"
)

// unit is what a row's figures are counted in.
type unit int

const (
	micros    unit = iota // microseconds
	millis                // milliseconds
	perSecond             // a rate; the row's title says what is counted
	fraction              // 0 to 1
	pieces                // a plain number
)

// row is one line of the table.
type row struct {
	id    string
	title string
	unit  unit
}

// rows are the lines of the table, in its order.
var rows = append(rateRows(), []row{
	{sentinelRow, "Sentinel on loopback, 64 callers", perSecond},
	{"pair-p50", "acquire + release of a free lock, p50", micros},
	{"pair-p99", "the same, p99", micros},
	{"pair-ctx", "the same, p50, under a context that can end", micros},
	{"jain", "64 clients, 1 lock: Jain's index", fraction},
	{"trips", "the same: round trips an acquisition", pieces},
	{"calls", "the same: commands sent an acquisition", pieces},
	{"hand-p50", "hand-over to another client, 16 waiting, p50", micros},
	{"hand-p99", "the same, p99", micros},
	{"hand-rate", "the same, hand-overs a second", perSecond},
	{"idle", "64 idle waiters in 64 clients: commands a second", perSecond},
	{"idle-conns", "the same: connections a client beyond its first", pieces},
	{"idle-one", "64 idle waiters in one client: commands a second", perSecond},
	{"idle-one-conns", "the same: connections beyond its first", pieces},
	{"gone", "8 waiters ahead killed: release → next live one", millis},
	{"away", "2 waiters ahead cut off: release → next live one", millis},
	{"told", "holder cut off: told before the next one has it, worst phase", millis},
	{"far-first", "free lock at 120 ms RTT, new client", millis},
	{"far", "free lock at 120 ms RTT, the next time", millis},
	{"allocs", "heap allocations, acquire + release", pieces},
	{"allocs-ctx", "the same, under a context that can end", pieces},
	{"bytes", "heap bytes, acquire + release", pieces},
	{"burst-1000", "1,000 goroutines wait for one lock: release → all have had it", millis},
	{"burst-10000", "the same with 10,000", millis},
	{"shared-100", "Redis's time for a shared acquisition beside 100 holders", micros},
	{"shared-3000", "the same beside 3,000", micros},
}...)

func rowOf(id string) (row, bool) {
	i := slices.IndexFunc(rows, func(r row) bool { return r.id == id })
	if i < 0 {
		return row{}, false
	}
	return rows[i], true
}

// show formats a figure for display.
func (u unit) show(v float64) string {
	switch u {
	case micros:
		if v >= 10_000 {
			return millis.show(v / 1000)
		}
		return fmt.Sprintf("%.0f µs", v)
	case millis:
		if math.Abs(v) < 9.95 {
			return fmt.Sprintf("%.1f ms", v)
		}
		return fmt.Sprintf("%.0f ms", v)
	case perSecond:
		if v < 10 {
			return fmt.Sprintf("%.1f/s", v)
		}
		return fmt.Sprintf("%.0f/s", v)
	case fraction:
		return fmt.Sprintf("%.3f", v)
	}
	if v >= 100 {
		return fmt.Sprintf("%.0f", v)
	}
	return fmt.Sprintf("%.4g", math.Round(v*100)/100)
}

// figure is the result of one round.
type figure struct {
	value float64
	never string // the text to show if the event never happened
}

// figures holds the results of one row and one product, by round.
type figures []figure

func (f figures) values() []float64 {
	var v []float64
	for _, x := range f {
		if x.never == "" {
			v = append(v, x.value)
		}
	}
	slices.Sort(v)
	return v
}

// cell formats the figures as a table cell.
func (f figures) cell(u unit) string {
	v := f.values()
	switch {
	case len(f) == 0:
		return "–"
	case len(v) < len(f):
		i := slices.IndexFunc(f, func(x figure) bool { return x.never != "" })
		if len(v) == 0 {
			return f[i].never
		}
		return fmt.Sprintf("%s in %d of %d", f[i].never, len(f)-len(v), len(f))
	}
	least, mid, most := u.show(v[0]), u.show(median(v)), u.show(v[len(v)-1])
	if least == most {
		return mid
	}
	if a, b := strings.Fields(least), strings.Fields(most); len(a) == 2 && a[1] == b[1] {
		least = a[0]
	}
	return fmt.Sprintf("%s (%s..%s)", mid, strings.TrimSuffix(least, "/s"), most)
}

// median of sorted values; NaN when there are none.
func median(v []float64) float64 {
	n := len(v)
	switch {
	case n == 0:
		return math.NaN()
	case n%2 == 1:
		return v[n/2]
	}
	return (v[n/2-1] + v[n/2]) / 2
}

// ratios returns a divided by b for each round that has both figures.
func ratios(a, b figures) []float64 {
	var v []float64
	for i := range min(len(a), len(b)) {
		if a[i].never == "" && b[i].never == "" && b[i].value > 0 {
			v = append(v, a[i].value/b[i].value)
		}
	}
	slices.Sort(v)
	return v
}

// ratioText formats the ratio of our figures to b.
func ratioText(r row, a, b figures) string {
	v := ratios(a, b)
	if len(v) == 0 || r.unit == fraction || r.id == "told" {
		return "–"
	}
	if m := median(v); m < 0.1 {
		return fmt.Sprintf("%.2g", m)
	}
	return fmt.Sprintf("%.2f", median(v))
}
