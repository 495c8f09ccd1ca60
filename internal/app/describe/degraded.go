package describe

import (
	"fmt"

	"github.com/peerhq/peer/agent/api"
)

// Degraded says how much of a partly broken service still receives traffic.
func Degraded(s api.DegradedService) string {
	return fmt.Sprintf("%s: %d of %d instances in rotation", s.Name, s.InRotation, s.Instances)
}
