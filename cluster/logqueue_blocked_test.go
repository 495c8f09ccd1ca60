package cluster_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/cluster"
)

// blockedWriter is a log writer that blocks, like a pipe that is never read.
type blockedWriter struct {
	free  chan struct{}
	calls *atomic.Int64
}

func (s blockedWriter) Write(p []byte) (int, error) {
	s.calls.Add(1)
	<-s.free
	return len(p), nil
}

// A blocked log does not block the peer. It still tracks members, is not suspected, and closes
// promptly.
func TestBlockedLogWriterDoesNotBlockPeer(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		log := blockedWriter{free: make(chan struct{}), calls: new(atomic.Int64)}
		defer close(log.free)
		a := w.start("a", 0, func(c *cluster.Config) {
			c.Logger = hclog.New(&hclog.LoggerOptions{Level: hclog.Trace, Output: log})
		})
		b := w.start("b", 1, seeds(0))
		c := w.start("c", 2, seeds(0))
		w.within(5*time.Second, "all members see each other", func() bool {
			return all([]*peer{a, b, c}, func(p *peer) bool { return p.View().Count(cluster.Alive) == 3 })
		})
		time.Sleep(3 * time.Second) // a refusal right after a join does not count as a crash
		c.host.Crash()
		w.within(time.Second, "the crash is seen", func() bool {
			return a.View().Count(cluster.Failed) == 1 && b.View().Count(cluster.Failed) == 1
		})
		time.Sleep(time.Minute)
		for _, e := range b.events() {
			if e.Member.Name == "a" && e.Type == cluster.Overdue {
				t.Errorf("the member with the blocked log was suspected: %+v", e)
			}
		}
		if n := log.calls.Load(); n != 1 {
			t.Errorf("%d writes to the blocked log, want 1", n)
		}
		start := time.Now()
		a.Close()
		if took := time.Since(start); took > time.Second {
			t.Errorf("Close took %v, want at most 1s", took)
		}
	})
}
