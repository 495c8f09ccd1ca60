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
	millis    unit = iota // milliseconds
	megabytes             // MiB
	perSecond             // milliseconds of CPU a second
	bytesPer              // bytes a second
	pieces                // a plain number
	dialsPer              // dials a second
)

// row is one line of the table.
type row struct {
	id    string
	title string
	unit  unit
}

// rows are the lines of the table, in its order.
var rows = []row{
	{"kill", "kill -9 → out of rotation on all, N = 10", millis},
	{"cable", "cable cut → out of rotation on all", millis},
	{"rss", "RSS of a node of 10", megabytes},
	{"cpu", "idle CPU of a node of 10", perSecond},
	{"bytes", "idle traffic of a node of 10", bytesPer},
}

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
	case millis:
		switch {
		case v < 10:
			return fmt.Sprintf("%.1f ms", v)
		case v < 1000:
			return fmt.Sprintf("%.0f ms", v)
		}
		return fmt.Sprintf("%.3g s", v/1000)
	case megabytes:
		return fmt.Sprintf("%.1f MB", v)
	case perSecond:
		return fmt.Sprintf("%.2f ms/s", v)
	case bytesPer:
		return fmt.Sprintf("%.0f B/s", v)
	case dialsPer:
		return fmt.Sprintf("%.1f dials/s", v)
	}
	return fmt.Sprintf("%.0f", v)
}

// figures are the samples of one row and one product.
type figures []sample

// median returns the middle value, or +Inf if most trials timed out.
func (f figures) median() float64 {
	if len(f) == 0 {
		return math.NaN()
	}
	v := f.values()
	n := len(v)
	if n%2 == 1 {
		return v[n/2]
	}
	return (v[n/2-1] + v[n/2]) / 2
}

// values returns the sorted values. A trial that timed out counts as +Inf.
func (f figures) values() []float64 {
	var v []float64
	for _, s := range f {
		if s.Never {
			v = append(v, math.Inf(1))
			continue
		}
		v = append(v, s.Value)
	}
	slices.Sort(v)
	return v
}

// cell formats the figures as a table cell.
func (f figures) cell(u unit) string {
	if len(f) == 0 {
		return "–"
	}
	v := f.values()
	lost, limit := 0, 0.0
	for _, s := range f {
		if s.Never {
			lost++
			limit = max(limit, s.Value)
		}
	}
	if lost == len(f) {
		return fmt.Sprintf("never in %s (n=%d)", u.show(limit), len(f))
	}
	if lost > 0 {
		return fmt.Sprintf("%s (%s..never in %s, %d of %d)", orNever(u, f.median()), u.show(v[0]), u.show(limit), lost, len(f))
	}
	if len(f) == 1 {
		return u.show(v[0]) + " (n=1)"
	}
	return fmt.Sprintf("%s (%s..%s, n=%d)", u.show(f.median()), strings.Fields(u.show(v[0]))[0]+unitIfOther(u, v[0], v[len(v)-1]), u.show(v[len(v)-1]), len(f))
}

func orNever(u unit, v float64) string {
	if math.IsInf(v, 1) {
		return "never"
	}
	return u.show(v)
}

// unitIfOther returns the unit of a when b is shown in another.
func unitIfOther(u unit, a, b float64) string {
	fa, fb := strings.Fields(u.show(a)), strings.Fields(u.show(b))
	if len(fa) < 2 || fa[1] == fb[1] {
		return ""
	}
	return " " + fa[1]
}

// ratio formats the other product's median divided by peer's.
func ratio(ours, theirs figures) string {
	if len(ours) == 0 || len(theirs) == 0 {
		return "–"
	}
	a, b := ours.median(), theirs.median()
	switch {
	case math.IsInf(a, 1) || math.IsInf(b, 1) || a <= 0 || b <= 0:
		return "–"
	case b/a >= 10:
		return fmt.Sprintf("%.0f ×", b/a)
	}
	return fmt.Sprintf("%.2g ×", b/a)
}
