package selector

import (
	"context"
	"fmt"
)

// NextWait is like Next, but waits until there is a peer. If ctx is done first, the error
// wraps that of Next and the cause of ctx.
func (s *Selector[T]) NextWait(ctx context.Context) (T, error) {
	if p, err := s.Next(); err == nil {
		return p, nil // the fast path avoids the lock that peerSet.nextChange takes
	}
	for {
		// Subscribe before picking, so that no change is missed.
		changed := s.peerSet.nextChange()
		p, err := s.Next()
		if err == nil {
			return p, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return p, fmt.Errorf("%w: %w", err, context.Cause(ctx))
		}
	}
}

// nextChange returns a channel that the next Set or Change closes.
func (ps *peerSet[T]) nextChange() <-chan struct{} {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.changed == nil {
		ps.changed = make(chan struct{})
	}
	return ps.changed
}
