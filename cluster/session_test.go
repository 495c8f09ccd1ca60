package cluster

import (
	"net/netip"
	"testing"
	"time"
)

// Sending while the host's address changes is safe, although messages may be lost.
func TestSendingMessagesDuringAddressChangeDoesNotRaceOrPanic(t *testing.T) {
	a, err := Start(Config{Name: "a", Insecure: true, Bind: "127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	b, err := Start(Config{Name: "b", Insecure: true, Bind: "127.0.0.1:0", Seeds: []string{a.advertised().String()}})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	for len(a.View().Members) < 2 {
		time.Sleep(10 * time.Millisecond)
	}
	to := a.View().Lookup("b")[0]
	done := make(chan struct{})
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for {
			select {
			case <-done:
				return
			default:
				_ = a.Tell(to, []byte("x"))
				time.Sleep(20 * time.Microsecond)
			}
		}
	}()
	for i := range 50 {
		if err := a.sessions.move(netip.AddrFrom4([4]byte{127, 0, 0, byte(2 + i%2)}), 0); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Millisecond)
	}
	close(done)
	<-ended
}

// NewSession starts a new session at the same address, as sessions.supervise does.
func (c *Cluster) NewSession() error { return c.sessions.move(c.advertised().Addr(), 0) }
