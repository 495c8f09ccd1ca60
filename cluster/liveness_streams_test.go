package cluster_test

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/cluster"
)

// resettingNetwork simulates a kernel that is still closing a dead process's sockets. After die is
// called, the first few dials to each address are reset, and only later dials are refused.
type resettingNetwork struct {
	cluster.Network
	times int

	mu    sync.Mutex
	dials map[netip.AddrPort]int
	dying bool
}

func (r *resettingNetwork) Dial(ctx context.Context, addr netip.AddrPort) (net.Conn, error) {
	r.mu.Lock()
	r.dials[addr]++
	reset := r.dying && r.dials[addr] <= r.times
	r.mu.Unlock()
	if reset {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNRESET}
	}
	return r.Network.Dial(ctx, addr)
}

func (r *resettingNetwork) die() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.dying = true
	clear(r.dials)
}

// When all other members crash at once, the survivor dials new partners that are still exiting. It
// must retry a reset dial immediately, not a second later.
func TestDialToCrashedMemberIsRetriedImmediatelyAfterConnectionReset(t *testing.T) {
	for _, n := range []int{2, 6, 10, 20} {
		inWorld(t, func(t *testing.T, w *world) {
			var last *resettingNetwork
			ps := w.group(n, func(c *cluster.Config) {
				last = &resettingNetwork{Network: c.Network, times: 3, dials: map[netip.AddrPort]int{}}
				c.Network = last
			})
			settle()
			last.die()
			lone := ps[n-1]
			for _, p := range ps[:n-1] {
				p.host.Crash()
			}
			took := w.within(200*time.Millisecond, "all other members are out of rotation", func() bool { return len(lone.View().Eligible()) == 1 })
			t.Logf("%d: after %v", n, took)
			if _, err := last.Dial(t.Context(), ps[0].Self().Addr); !errors.Is(err, syscall.ECONNREFUSED) {
				t.Errorf("cluster of %d: Dial to a crashed member = %v, want ECONNREFUSED because the survivor's retries should have consumed all injected connection resets", n, err)
			}
		})
	}
}

// When an attacker exhausts the memory for streams, the attacker's streams are evicted and members
// can still join.
func TestStreamFloodDoesNotBlockJoins(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		seed := w.start("seed", 0, keyed(testKey))
		late := w.start("late", 1, keyed(testKey), func(c *cluster.Config) { c.Services = servicesOf(80, "a") }) // 24 KB
		a := w.attacker()
		// Each stream announces 1 MiB but sends only 31 KiB, which reserves four chunks. With 255
		// such streams, only 32 KiB of maxReservedBytes is left.
		b := append(labelled("peer", []byte{wireEncrypt, 0, 16, 0, 0}), make([]byte, 31<<10)...)
		for range 255 {
			a.stream(seed, b, 9*time.Second)
		}
		time.Sleep(time.Second)
		if err := late.Join(t.Context(), []string{ip(0)})[0].Err; err != nil {
			t.Errorf("Join to the flooded member = %v, want nil", err)
		}
		if late.View().Count(cluster.Alive) == 1 {
			if err := seed.Join(t.Context(), []string{ip(1)})[0].Err; err != nil {
				t.Errorf("Join from the flooded member = %v, want nil", err)
			}
		}
	})
}
