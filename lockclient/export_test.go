package lockclient

import (
	"context"
	"net/netip"

	"github.com/peerhq/peer/lockclient/internal/lease"
)

// Oversleep ends l's lease without its timer, as a suspension of the process does.
func (l *Lock) Oversleep() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.leaseState.ValidUntil = lease.Now()
}

// SetLookup says how c.Dial resolves names.
func (c *Config) SetLookup(f func(context.Context, string) ([]netip.Addr, error)) { c.lookup = f }
