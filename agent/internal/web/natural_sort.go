package web

import (
	"cmp"
	"strings"
)

// compareNatural compares names in natural sort order: web-2 comes before web-10.
func compareNatural(a, b string) int {
	restA := a
	restB := b
	for restA != "" && restB != "" {
		digitsA := leadingDigits(restA)
		digitsB := leadingDigits(restB)
		if digitsA > 0 && digitsB > 0 {
			numberA := strings.TrimLeft(restA[:digitsA], "0")
			numberB := strings.TrimLeft(restB[:digitsB], "0")
			if c := cmp.Or(cmp.Compare(len(numberA), len(numberB)), cmp.Compare(numberA, numberB)); c != 0 {
				return c
			}
			restA = restA[digitsA:]
			restB = restB[digitsB:]
			continue
		}
		if restA[0] != restB[0] {
			return cmp.Compare(restA[0], restB[0])
		}
		restA = restA[1:]
		restB = restB[1:]
	}
	return cmp.Or(cmp.Compare(len(restA), len(restB)), cmp.Compare(a, b)) // 01 and 1 are different names
}

// leadingDigits returns how many digits s begins with.
func leadingDigits(s string) int { return len(s) - len(strings.TrimLeft(s, "0123456789")) }
