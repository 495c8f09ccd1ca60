package e2e

import (
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/testcluster"
)

// The seed is not on the default route's network, and its name resolves only after the agent has
// started. The seed must never see the address that the agent initially guessed.
func TestSeedOnSecondNetworkNeverSeesGuessedAddress(t *testing.T) {
	slow.Test(t)
	runInWorlds(t, func(w *World) {
		seed := w.Start(Spec{Name: "seed"})
		late := w.Start(Spec{Name: "late", Bind: anyAddress})
		late.Stop()
		late.GiveLAN()
		start := time.Now()
		late.Restart(func(s *Spec) { s.Join = []string{"seed.invalid"} })
		if addr := w.Status(late).Node.Addr; addr != "192.168.1.20:7946" {
			w.Fatalf("the guessed address is %s, want the address of the default route", addr)
		}
		w.Resolve("seed.invalid", seed)
		awaitAliveAtAddr(w, []*Node{seed}, late, 30*time.Second)
		for _, s := range w.Events(start, func(s testcluster.Seen) bool { return s.By == seed.Name && s.About(late.Name) }) {
			if s.Event.Member.Addr != late.Addr() {
				w.Errorf("the seed saw the address %s, want the one on its own network: %v", s.Event.Member.Addr, s)
			}
		}
	}, namespacesOnly)
}
