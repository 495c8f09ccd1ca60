package testredis

import (
	"math"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"

	"github.com/peerhq/peer/internal/testkit/memnet"
)

// Simulated is a Redis in memory on a simulated host. Its clock is
// time.Now, so that in a testing/synctest bubble keys expire in virtual time.
type Simulated struct {
	t    testing.TB
	host *memnet.Host
	addr netip.AddrPort
	mini *miniredis.Miniredis
	done chan struct{} // closed when the accept loop has ended
}

var _ Redis = (*Simulated)(nil)

// StartSimulated runs a Redis server on port 6379 of h until the test ends. Inside a
// testing/synctest bubble, t must be the bubble's own testing.T.
func StartSimulated(t testing.TB, h *memnet.Host) *Simulated {
	t.Helper()
	r := &Simulated{t: t, host: h, addr: netip.AddrPortFrom(h.Addr(), 6379)}
	r.start()
	t.Cleanup(r.Kill)
	return r
}

func (r *Simulated) start() {
	r.t.Helper()
	r.mini = miniredis.NewMiniRedis()
	r.mini.ClockTTL(true)
	c, err := r.mini.Dial() // the first Dial starts the server
	if err != nil {
		r.t.Fatal(err)
	}
	c.Close()
	l, err := r.host.Listen(r.addr)
	if err != nil {
		r.t.Fatal(err)
	}
	server := r.mini.Server()
	done := make(chan struct{})
	r.done = done
	go func() {
		defer close(done)
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			// Like Redis, buffer replies of any size. miniredis writes them under its one mutex,
			// and virtual time, which the network needs, stands still while anybody waits for that.
			_ = c.(interface{ SetWriteBuffer(int) error }).SetWriteBuffer(math.MaxInt)
			server.ServeConn(c)
		}
	}()
}

// Mini returns the server itself, for inspection or to make it return errors.
// RestartEmpty replaces it.
func (r *Simulated) Mini() *miniredis.Miniredis { return r.mini }

// Addr is the simulated host's address with port 6379.
func (r *Simulated) Addr() string { return r.addr.String() }

// Kill crashes the host.
func (r *Simulated) Kill() {
	if r.mini == nil {
		return
	}
	r.host.Crash()
	<-r.done
	r.mini.Close()
	r.mini = nil
}

// RestartEmpty starts a new server on the same host.
func (r *Simulated) RestartEmpty() {
	r.Kill()
	r.host.Restart()
	r.start()
}

func (r *Simulated) Pause()  { r.host.Pause() }
func (r *Simulated) Resume() { r.host.Resume() }

// Stall disconnects the host from the network, so that data is held back until Heal.
func (r *Simulated) Stall() { r.host.SetIsolated(true) }

// Cut resets all connections and refuses new ones, like a firewall that rejects.
func (r *Simulated) Cut() {
	r.host.ChangeLinks(func(l *memnet.Link) { l.Refuse = true })
	r.Reset()
}

// Reset resets all connections once.
func (r *Simulated) Reset() { r.host.ResetStreams() }

// Slow adds d/2 of latency in each direction.
func (r *Simulated) Slow(d time.Duration) {
	r.host.ChangeLinks(func(l *memnet.Link) { l.Latency += d / 2 })
}

// Heal undoes Stall, Cut and Slow.
func (r *Simulated) Heal() {
	r.host.ChangeLinks(nil)
	r.host.SetIsolated(false)
}

// Dial connects without the simulated network, for the test itself.
func (r *Simulated) Dial() (net.Conn, error) { return r.mini.Dial() }
