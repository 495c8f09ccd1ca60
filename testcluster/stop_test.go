package testcluster

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
)

// Concurrent calls to Stop and Kill all wait for the agent to exit, without blocking virtual time.
func TestConcurrentStopsAllWaitForTheExit(t *testing.T) {
	Virtual(t, func(w *World) {
		n := w.Start(Spec{Name: "p0", Redis: true})
		held := make(chan struct{})
		go func() {
			for e := range n.Client().Hold(w.Context(), "demo", api.LockOptions{TTL: time.Minute}) {
				if e.Type == api.HoldAcquired {
					close(held)
				}
			}
		}()
		<-held
		w.Redis.Pause() // slows the shutdown, which has a lock to release
		a := n.host.(*virtualHost).agent
		var wg sync.WaitGroup
		start := time.Now()
		var took [3]time.Duration
		for i, end := range []func(){
			func() { _ = a.Stop(context.Background()) },
			func() { _ = a.Stop(context.Background()) },
			a.Kill,
		} {
			wg.Go(func() {
				end()
				took[i] = time.Since(start)
			})
			time.Sleep(time.Millisecond)
		}
		wg.Wait()
		if took[0] < 100*time.Millisecond {
			t.Fatalf("the agent stopped in %v, want at least 100ms so that the calls overlap", took[0])
		}
		for _, d := range took {
			if d != took[0] {
				t.Errorf("the concurrent calls took %v, want equal durations", took)
			}
		}
	})
}
