package core

import (
	"testing"
	"time"
)

// Idle ticks and heartbeats allocate nothing, whatever the size of the cluster.
func TestIdleCoreDoesNotAllocate(t *testing.T) {
	for _, n := range sizes {
		c, links, now := coreOf(n)
		c.antiEntropy.nextFallbackAt = 1 << 60 // as if every ping were acknowledged
		for name, f := range map[string]func(){
			"tick":  func() { now = idle(c, links, now) },
			"heard": func() { now += time.Microsecond; c.Step(now, HeardAgain{Peer: links[0].Peer}) },
		} {
			if got := testing.AllocsPerRun(100, f); got != 0 {
				t.Errorf("%s among %d members: %v allocations, want 0", name, n, got)
			}
		}
	}
}

// A newcomer that learns of thousands of members logs one line and does not rebroadcast their
// records, which the others already have. It requests the missing metadata in batches.
func TestLargeTableIsLearnedWithoutFlooding(t *testing.T) {
	const n, now = 3_000, time.Hour
	c := New(Config{Self: recOf(0), ForgetAfter: 72 * time.Hour, Seed: 1}, now)
	out := c.Step(now, Table{From: recOf(1).ID, Records: tableOf(n)})
	if got := len(out.Changes); got != n-1 {
		t.Errorf("merging a large member table reported %d changes, want %d (one for each other member)", got, n-1)
	}
	if len(out.Logs) != 1 {
		t.Errorf("merging a large member table logged %d lines, want 1", len(out.Logs))
	}
	for _, s := range out.Sends {
		if m, ok := s.Msg.(Gossip); ok && len(m.Records) == 1 && m.Records[0].ID != c.self.ID {
			t.Fatalf("the new member rebroadcast the record of %v, want only its own", m.Records[0].ID)
		}
	}
	wants := func(out *Output) (n int) {
		for _, s := range out.Sends {
			if _, ok := s.Msg.(MetadataRequest); ok {
				n++
			}
		}
		return n
	}
	if got := wants(c.Step(now+time.Second, Tick{})); got != fetchBurst {
		t.Errorf("the new member requested %d records in one tick, want %d", got, fetchBurst)
	}
	if got := wants(c.Step(now+2*time.Second, Tick{})); got != fetchBurst {
		t.Errorf("the new member requested %d records in the next tick, want %d", got, fetchBurst)
	}
}
