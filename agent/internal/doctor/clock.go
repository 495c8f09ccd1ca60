package doctor

import (
	"fmt"
	"slices"
	"time"

	"github.com/peerhq/peer/agent/internal/text"
	"github.com/peerhq/peer/cluster"
)

// clocks says how this host's clock compares with the others.
type clocks struct {
	ahead time.Duration // of the median of all
	only  string        // this host's name if there is no third clock, which would tell the right one
}

// ownClock compares this host's clock with the others, and adds a finding if it is wrong.
func ownClock(d *diagnosis, self string, ways []cluster.Reach) clocks {
	all := []time.Duration{0}
	for _, r := range ways {
		if r.Answered {
			all = append(all, r.Ahead)
		}
	}
	slices.Sort(all)
	most := all[(len(all)-1)/2]
	if len(all) > 2 {
		checkClock(d, self, -most, 0, "")
		return clocks{ahead: -most}
	}
	return clocks{only: self}
}

func checkClock(d *diagnosis, name string, ahead, unsure time.Duration, only string) {
	if ahead.Abs() <= clockLimit+unsure {
		return
	}
	way := "ahead of"
	if ahead < 0 {
		way = "behind"
	}
	than := "most others"
	fix := "synchronize the clock of that host with NTP"
	if only != "" {
		than = "that of " + only
		fix = "synchronize the clocks of both hosts with NTP"
	}
	d.find(name, "clock", fmt.Sprintf("its clock is %s %s %s", text.Brief(ahead.Abs()), way, than), fix+"; `timedatectl` shows the state")
}
