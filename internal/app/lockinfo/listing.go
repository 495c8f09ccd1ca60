package lockinfo

import (
	"context"
	"fmt"
	"time"

	"github.com/peerhq/peer/lockclient"
)

// ListingContext returns a context for listing locks. A listing takes longer the more keys Redis has,
// so the context has no fixed deadline: it ends when Redis has not answered for idleTimeout. report
// may be nil; see lockclient.WithProgress.
func ListingContext(ctx context.Context, idleTimeout time.Duration, report func(keys int)) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	idleTimer := time.AfterFunc(idleTimeout, func() {
		cancel(fmt.Errorf("no answer from Redis for %v: %w", idleTimeout, context.DeadlineExceeded))
	})
	ctx = lockclient.WithProgress(ctx, func(keys int) {
		idleTimer.Reset(idleTimeout)
		if report != nil {
			report(keys)
		}
	})
	return ctx, func() {
		idleTimer.Stop()
		cancel(nil)
	}
}
