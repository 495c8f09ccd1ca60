package doctor

import (
	"fmt"
	"slices"
	"time"

	"github.com/peerhq/peer/agent/internal/text"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/base/warning"
)

// maxClockSkew is the largest clock difference that is not reported. Clocks synchronised by
// NTP differ by milliseconds; a larger difference puts the logs of several hosts in the
// wrong order.
const maxClockSkew = time.Second

// A clockOffset describes how this host's clock compares with the other members' clocks.
type clockOffset struct {
	// ahead is how far this host's clock is ahead of the median of all clocks.
	ahead time.Duration
	// soleReference is this host's name if there are fewer than three clocks. No majority then
	// shows which clock is right, so the other member is compared with this host.
	soleReference string
}

// checkOwnClock compares this host's clock with the median of the probed members' clocks and its
// own, and adds a finding about self if they differ too much.
func checkOwnClock(d *diagnosis, self string, results []cluster.Reach) clockOffset {
	offsets := []time.Duration{0}
	for _, r := range results {
		if r.Answered {
			offsets = append(offsets, r.Ahead)
		}
	}
	slices.Sort(offsets)
	median := offsets[(len(offsets)-1)/2]
	if len(offsets) > 2 {
		checkClock(d, self, -median, 0, "")
		return clockOffset{ahead: -median}
	}
	return clockOffset{soleReference: self}
}

// checkClock adds a finding if the clock of the named member is off by more than maxClockSkew
// plus the uncertainty of the measurement. ahead is its offset from the median or, if
// soleReference is not empty, from that host's clock.
func checkClock(d *diagnosis, name string, ahead, uncertainty time.Duration, soleReference string) {
	if ahead.Abs() <= maxClockSkew+uncertainty {
		return
	}
	direction := "ahead of"
	if ahead < 0 {
		direction = "behind"
	}
	reference := "most others"
	fix := "synchronize the clock of that host with NTP"
	if soleReference != "" {
		reference = "that of " + soleReference
		fix = "synchronize the clocks of both hosts with NTP"
	}
	d.addFinding(name, warning.Clock, fmt.Sprintf("its clock is %s %s %s", text.ShortDuration(ahead.Abs()), direction, reference),
		fix+"; `timedatectl` shows the state")
}
