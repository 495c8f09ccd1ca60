package describe

import (
	"fmt"

	"github.com/peerhq/peer/agent/api"
)

// Degraded says how much of a partly broken service still receives traffic.
func Degraded(s api.DegradedService) string {
	return fmt.Sprintf("%s: %d of %d instances in rotation", s.Name, s.InRotation, s.Instances)
}

// Drained says that every instance of these services is drained. There must be at least one.
func Drained(services []string) string {
	if len(services) == 1 {
		return "every instance of " + services[0] + " is draining"
	}
	return fmt.Sprintf("%d services are draining on every host: %s", len(services), ShortList(services))
}
