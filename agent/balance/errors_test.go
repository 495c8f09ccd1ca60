package balance_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/balance"
	"github.com/peerhq/peer/selector"
)

// The error suggests NextWait only when Next was called before the first view arrived.
func TestNoPeersErrorSuggestsWaitingOnlyBeforeFirstPeerListArrives(t *testing.T) {
	waited := fmt.Errorf("%w: %w", selector.ErrNoPeers, context.DeadlineExceeded)
	for name, c := range map[string]struct {
		err  balance.NoPeersError
		want bool
	}{
		"too early":     {balance.NoPeersError{Age: -1, Err: selector.ErrNoPeers}, true},
		"has waited":    {balance.NoPeersError{Age: -1, Err: waited}, false},
		"agent is down": {balance.NoPeersError{Age: -1, Err: selector.ErrNoPeers, Agent: errors.New("refused")}, false},
		"no instance":   {balance.NoPeersError{Age: time.Second, Err: selector.ErrNoPeers}, false},
	} {
		if got := c.err.Error(); strings.Contains(got, "NextWait") != c.want {
			t.Errorf("%s: NoPeersError.Error() = %q; want (text mentions NextWait) = %v", name, got, c.want)
		}
	}
}
