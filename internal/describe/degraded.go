package describe

import (
	"fmt"
	"strings"

	"github.com/peerhq/peer/agent/api"
)

// Degraded says how much of a partly broken service still receives traffic.
func Degraded(s api.DegradedService) string {
	return fmt.Sprintf("%s: %d of %d instances in rotation", s.Name, s.InRotation, s.Instances)
}

// Caveats summarises the problems that do not affect the verdict, or returns "".
func Caveats(s api.Status) string {
	var parts []string
	if len(s.Expected.Problems) > 0 {
		parts = append(parts, RunProblems(s.Expected.Problems))
	}
	switch n := len(s.Services.Degraded); {
	case n == 1:
		parts = append(parts, count(n, "service")+" is degraded")
	case n > 1:
		parts = append(parts, count(n, "service")+" are degraded")
	}
	return strings.Join(parts, " and ")
}
