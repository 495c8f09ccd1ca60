package describe

import (
	"fmt"
	"slices"
	"strings"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/warning"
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
	if slices.ContainsFunc(s.Warnings, func(w api.Warning) bool { return w.Code == warning.RedisNewPrimary }) {
		parts = append(parts, "locks with a long time to live are still paused")
	}
	return strings.Join(parts, " and ")
}
