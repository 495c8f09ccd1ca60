//go:build unix

package watch

import (
	"slices"

	"github.com/peerhq/peer/agent/api"
)

// A gapDetector notices when a watch may have missed user events.
type gapDetector struct {
	position api.EventID // events up to this one were received, or precede the watch
	reported bool        // a gap was reported, and no user event has arrived since
}

// observe takes the next event of the stream. It returns the cause of a gap to report, or "".
func (g *gapDetector) observe(e api.Event) (cause string) {
	restarted := e.Instance != g.position.Instance
	if !restarted && e.Seq <= g.position.Seq {
		return ""
	}
	g.position = e.ID()
	affectsUserEvents := len(e.Missed) == 0 || slices.Contains(e.Missed, api.EventUser)
	switch {
	case e.Type == api.EventUser:
		g.reported = false
	case e.Type != api.EventReset:
	case restarted:
		return "the agent restarted"
	case affectsUserEvents && !g.reported:
		g.reported = true
		return "this watch fell too far behind the agent"
	}
	return ""
}
