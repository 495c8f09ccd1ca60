package election

import (
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
)

func TestElectionsFoundOnlyInRedisAreSkippedIfTheyHaveNoCandidates(t *testing.T) {
	roster := func(text string) api.Lock {
		return api.Lock{Name: api.RosterLock("x"), Slots: 1_000_000, Holder: &api.LockHolder{Node: "a", Command: text}}
	}
	for name, c := range map[string]struct {
		locks []api.Lock
		want  int
	}{
		"the post of a leader that has ended": {[]api.Lock{roster("leads")}, 0},
		"a candidate that keeps failing":      {[]api.Lock{roster(string(api.IneligibleFailing))}, 1},
		"a leader":                            {[]api.Lock{roster("leads"), {Name: "x", Holder: &api.LockHolder{Node: "a"}}}, 1},
	} {
		if got := FindRedisOnly(c.locks, time.Now()); len(got) != c.want {
			t.Errorf("%s: FindRedisOnly = %+v, want %d elections", name, got, c.want)
		}
	}
}
