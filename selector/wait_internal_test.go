package selector

import (
	"testing"
	"time"
)

func TestNextWaitIsNotBlockedByConcurrentPeerUpdate(t *testing.T) {
	s := New(Config[string]{ID: func(name string) string { return name }})
	s.Set([]string{"anna"})
	s.peerSet.mu.Lock() // simulates a slow Set
	defer s.peerSet.mu.Unlock()
	picked := make(chan string, 1)
	go func() {
		name, _ := s.NextWait(t.Context())
		picked <- name
	}()
	select {
	case name := <-picked:
		if name != "anna" {
			t.Errorf("NextWait() = %q, want the peer \"anna\"", name)
		}
	case <-time.After(20 * time.Second):
		t.Error("NextWait blocked on a concurrent Set, want it to return the available peer")
	}
}
