package doctor

import (
	"fmt"
	"slices"
	"time"

	"github.com/peerhq/peer/agent/internal/text"
	"github.com/peerhq/peer/cluster"
)

// clockOffset says how this host's clock compares with the others.
type clockOffset struct {
	ahead         time.Duration // of the median of all
	soleReference string        // this host's name if there is no third clock, which would tell the right one
}

// checkOwnClock compares this host's clock with the others, and adds a finding if it is wrong.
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
	d.addFinding(name, "clock", fmt.Sprintf("its clock is %s %s %s", text.Brief(ahead.Abs()), direction, reference), fix+"; `timedatectl` shows the state")
}
