package portwatch

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/peerhq/peer/internal/retry"
	"github.com/peerhq/peer/internal/sockdiag"
)

// Host provides the facts about this host's network, and a timer.
type Host interface {
	// Listens reports whether a TCP socket listens at addr, assuming that it is this host's address.
	Listens(addr netip.AddrPort) (bool, error)
	// Owns reports whether ip is known to be an address of this host.
	Owns(ip netip.Addr) bool
	// SleepUntil waits until t. It returns false if ctx ends first.
	SleepUntil(ctx context.Context, t time.Time) bool
}

// Kernel is the real Host. The zero value is ready, and must be closed after use.
type Kernel struct {
	sockets sockdiag.Conn
	timer   timer
}

// Close releases the file descriptors.
func (k *Kernel) Close() {
	k.sockets.Close()
	k.timer.close()
}

// SleepUntil implements Host.
func (k *Kernel) SleepUntil(ctx context.Context, t time.Time) bool {
	if d := time.Until(t); d > 0 {
		k.timer.trySleep(ctx, d)
	}
	remaining := time.Until(t)
	return remaining <= 0 || retry.Sleep(ctx, remaining)
}

// Listens implements Host.
func (k *Kernel) Listens(addr netip.AddrPort) (bool, error) {
	// A lookup selects one socket of an SO_REUSEPORT group, and can miss if that socket is just
	// closing. A second lookup confirms the result.
	for range 2 {
		_, err := k.sockets.Find(addr, netip.AddrPort{})
		if !errors.Is(err, sockdiag.ErrNotFound) {
			return err == nil, err
		}
	}
	return false, nil
}

// Owns implements Host.
func (*Kernel) Owns(ip netip.Addr) bool {
	if ip.IsLoopback() {
		return true
	}
	all, _ := net.InterfaceAddrs() // after an error, the instance is left to its probes
	return slices.ContainsFunc(all, func(a net.Addr) bool {
		prefix, err := netip.ParsePrefix(a.String())
		return err == nil && prefix.Addr() == ip
	})
}
