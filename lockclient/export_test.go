package lockclient

import (
	"context"
	"net/netip"

	"github.com/peerhq/peer/lockclient/internal/lease"
)

// Oversleep expires l's lease without firing its timer, as if the process had been suspended.
func (l *Lock) Oversleep() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.leaseState.ValidUntil = lease.Now()
}

// SetLookup sets the resolver to use with c.Dial.
func (c *Config) SetLookup(f func(context.Context, string) ([]netip.Addr, error)) { c.lookup = f }

// Lose marks l as lost for reason, as its timer does when the lease expires.
func (l *Lock) Lose(reason error) { l.markLost(reason, true) }
