package stall

import (
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
)

var epoch = time.Unix(1_800_000_000, 0)

// A phase is a period in which the election between hosts a and b does not change.
type phase struct {
	seconds   int
	owner     string // "" for none; each phase has a new fence
	failing   string // the candidates that report repeated failures
	unhealthy bool
}

// stalledSeconds observes the phases once a second, and returns the seconds at which a stall began
// and ended, or -1.
func stalledSeconds(phases []phase) (began, ended int) {
	var d Detector
	began, ended = -1, -1
	second := 0
	for i, p := range phases {
		var candidates []api.Candidate
		for _, id := range []string{"a", "b"} {
			c := api.Candidate{ID: id}
			if id == p.owner {
				c.Owned = []api.Owned{{Fence: uint64(i + 1)}}
			}
			if p.failing == id || p.failing == "ab" {
				c.State.Ineligible = api.IneligibleFailing
			}
			candidates = append(candidates, c)
		}
		for range p.seconds {
			s := d.Observe(epoch.Add(time.Duration(second)*time.Second), 0, candidates, map[int]bool{0: p.unhealthy})
			switch stalled := len(s.Shards) > 0; {
			case stalled && began < 0:
				began = second
			case !stalled && began >= 0 && ended < 0:
				ended = second
			}
			second++
		}
	}
	return began, ended
}

func TestDetectorReportsPeriodsWithoutAHealthyOwner(t *testing.T) {
	works := phase{seconds: 10, owner: "a"}
	for name, tt := range map[string]struct {
		phases       []phase
		began, ended int
	}{
		"a failover after a power loss": {[]phase{works, {seconds: 20}, {seconds: 60, owner: "b"}}, -1, -1},
		"no owner, and then one":        {[]phase{works, {seconds: 30}, {seconds: 60, owner: "b"}}, 35, 41},
		"a failing check":               {[]phase{works, {seconds: 60, owner: "a", unhealthy: true}}, 35, -1},
		"a crash that one observation happens to see": {
			[]phase{works, {seconds: 30}, {seconds: 1, owner: "b"}, {seconds: 30}}, 35, -1,
		},
		"workers that hang for 40 s each": {
			[]phase{{seconds: 40, owner: "a", failing: "ab"}, {seconds: 40, owner: "b", failing: "ab"}}, 25, -1,
		},
		"a host that has failed must prove itself": {
			[]phase{{seconds: 30, failing: "ab"}, {seconds: 60, owner: "a", failing: "b"}}, 25, 55,
		},
		"a healthy host takes over from a failing one": {
			[]phase{{seconds: 30, owner: "a", failing: "a"}, {seconds: 60, owner: "b", failing: "a"}}, 25, 31,
		},
	} {
		if began, ended := stalledSeconds(tt.phases); began != tt.began || ended != tt.ended {
			t.Errorf("%s: stall reported from second %d to second %d, want %d to %d", name, began, ended, tt.began, tt.ended)
		}
	}
}
