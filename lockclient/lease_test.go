package lockclient_test

import (
	"testing"
	"time"

	"github.com/peerhq/peer/lockclient"
)

// Times are in milliseconds since the request was sent.
func TestDeadlinesAreDerivedFromTTLGracePeriodAndTimeOfLoss(t *testing.T) {
	const feared = -1 // no loss has been detected
	for _, c := range []struct {
		name                   string
		ttl, grace, lost, now  int
		hold, term, kill, next int
	}{
		{"whole lease", 15000, 5000, feared, 0, 14850, 9800, 14800, 15000},
		{"short grace", 2000, 100, feared, 0, 1980, 1870, 1970, 2000},
		{"no grace", 2000, 0, feared, 0, 1980, 1980, 1980, 2000},
		{"at least 2 ms for the clocks", 100, 100, feared, 0, 98, 39, 88, 100},
		{"half of what is left comes before TERM", 5000, 5000, feared, 0, 4950, 2425, 4900, 5000},
		{"handed over late", 5000, 5000, feared, 2950, 4950, 3900, 4900, 5000},
		{"renewal never came", 5000, 5000, feared, 6000, 4950, 4900, 4900, 5000},
		{"known loss", 15000, 5000, 3000, 3000, 3000, 3000, 3250, 3000},
		{"known loss, seen later", 15000, 5000, 3000, 3100, 3000, 3000, 3250, 3000},
		{"known loss, shorter grace", 15000, 100, 3000, 3000, 3000, 3000, 3100, 3000},
		{"known loss near the end", 15000, 5000, 14700, 14700, 14700, 14700, 14800, 14700},
		{"lost because time is up", 15000, 5000, 14850, 14850, 14850, 14850, 14800, 14850},
	} {
		sent := time.Unix(1e9, 0)
		at := func(ms int) time.Time { return sent.Add(time.Duration(ms) * time.Millisecond) }
		lease := lockclient.Lease{Sent: sent, TTL: time.Duration(c.ttl) * time.Millisecond}
		if c.lost != feared {
			lease.Lost = at(c.lost)
		}
		got := lease.Deadlines(at(c.now), time.Duration(c.grace)*time.Millisecond)
		want := lockclient.Deadlines{Hold: at(c.hold), Term: at(c.term), Kill: at(c.kill), Next: at(c.next)}
		if got != want {
			t.Errorf("%s: deadlines = %v, want %v", c.name, got, want)
		}
	}
}
