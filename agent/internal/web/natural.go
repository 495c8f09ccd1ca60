package web

import (
	"cmp"
	"strings"
)

// natural compares names in natural sort order: web-2 comes before web-10.
func natural(a, b string) int {
	x := a
	y := b
	for x != "" && y != "" {
		m := digits(x)
		n := digits(y)
		if m > 0 && n > 0 {
			p := strings.TrimLeft(x[:m], "0")
			q := strings.TrimLeft(y[:n], "0")
			if c := cmp.Or(cmp.Compare(len(p), len(q)), cmp.Compare(p, q)); c != 0 {
				return c
			}
			x = x[m:]
			y = y[n:]
			continue
		}
		if x[0] != y[0] {
			return cmp.Compare(x[0], y[0])
		}
		x = x[1:]
		y = y[1:]
	}
	return cmp.Or(cmp.Compare(len(x), len(y)), cmp.Compare(a, b)) // 01 and 1 are different names
}

// digits returns how many digits s begins with.
func digits(s string) int { return len(s) - len(strings.TrimLeft(s, "0123456789")) }
