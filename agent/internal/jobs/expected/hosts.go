package expected

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/peerhq/peer/cluster"
)

// maxLosses bounds a HostLog. It is twice the size of the largest cluster.
const maxLosses = 2000

// A HostLog remembers when each member last failed or was forgotten. Its work may have died at that time, even if
// its agent is back. The zero value is empty. It is safe for concurrent use.
type HostLog struct {
	mu     sync.Mutex
	lostAt map[string]time.Time
}

// Observe notes the event e, which has led to the view v.
func (l *HostLog) Observe(e cluster.Event, v *cluster.View) {
	switch {
	case e.Before.State == cluster.Failed: // it is noted already
		return
	case e.Type == cluster.Forgot:
		if slices.ContainsFunc(v.Members, func(m cluster.Member) bool { return m.Name == e.Member.Name && m.Live() }) {
			return // only an earlier start of its agent is forgotten
		}
	case e.Member.State != cluster.Failed:
		return
	}
	l.note(e.Member.Name, e.At)
}

// NoteBoot notes when this agent's own host was started, which no work has survived. It does nothing without /proc.
func (l *HostLog) NoteBoot(self string) {
	text, _ := os.ReadFile("/proc/uptime")
	var seconds float64
	if _, err := fmt.Sscan(string(text), &seconds); err == nil {
		l.note(self, time.Now().Add(-time.Duration(seconds*float64(time.Second))))
	}
}

func (l *HostLog) note(name string, at time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lostAt == nil {
		l.lostAt = map[string]time.Time{}
	}
	l.lostAt[name] = at
	if len(l.lostAt) > maxLosses {
		times := slices.SortedFunc(maps.Values(l.lostAt), time.Time.Compare)
		maps.DeleteFunc(l.lostAt, func(_ string, at time.Time) bool { return !at.After(times[maxLosses/4]) })
	}
}

// Losses returns when each member was lost. The unseen ones were lost by started, the start of this agent.
func (l *HostLog) Losses(unseen []cluster.Remembered, started time.Time) map[string]time.Time {
	losses := map[string]time.Time{}
	for _, m := range unseen {
		if !m.Left {
			losses[m.Name] = started
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.Copy(losses, l.lostAt)
	return losses
}
