// Package watch implements `peer watch`: it runs COMMAND when a service or the members change, or for each event.
package watch

import (
	"time"

	"github.com/peerhq/peer/agent/api"
)

// Options are what `peer watch` adds to its runner.Spec. It watches Events if set, otherwise Members if set, and
// otherwise Service.
type Options struct {
	Service string // the service to watch; also the title of the guard process
	Query   api.ServicesQuery
	Members bool
	Events  []string      // event names, without duplicates
	Splay   time.Duration // the maximum random delay before a run
	Once    bool          // exit after the first run
	Reply   bool          // include COMMAND's output in the answer to an event's sender

	Attempts int // the number of failed runs after which an event is dropped; 0 is unlimited
}

// LastEventID returns the ID of the agent's newest event.
func LastEventID(s api.Status) api.EventID {
	return api.EventID{Instance: s.Events.Instance, Seq: s.Events.Seq}
}
