package lockclient

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/peerhq/peer/lockclient/internal/conn"
)

// slotNames is how many names are enough to find every primary: one that has a hundredth of
// the slots is missed once in 20,000 times.
const slotNames = 1000

// primaries returns the servers that have locks: one, or those of a Cluster. It does not wait
// for a dead one, as go-redis's ForEachMaster may.
func (c *Client) primaries(ctx context.Context) (all []*server, err error) {
	for i := range slotNames {
		srv, err := c.server(ctx, strconv.Itoa(i))
		if err != nil {
			return nil, err
		}
		if !slices.Contains(all, srv) {
			all = append(all, srv)
		}
		if !c.clustered {
			break
		}
	}
	return all, nil
}

// pingPrimaries pings every primary. Its error names one that does not answer: the locks of
// that one cannot be taken, while others can.
func (c *Client) pingPrimaries(ctx context.Context) error {
	all, err := c.primaries(ctx)
	if err != nil {
		return explain(c.addr, err)
	}
	errs := make([]error, len(all))
	var wg sync.WaitGroup
	for i, srv := range all {
		wg.Go(func() {
			addr := c.addr
			if c.clustered {
				addr = srv.node.Options().Addr
			}
			err := srv.ping(ctx)
			if err == nil {
				c.health.answered.Store(int64(time.Since(began)))
			}
			errs[i] = explain(addr, err)
		})
	}
	wg.Wait()
	for _, err := range errs {
		var u *UnavailableError
		switch {
		case err == nil, errors.As(err, &u) && u.Cause == CausePermission: // locks may work without PING
			continue
		case u != nil && slices.Contains(errs, nil):
			u.Err = fmt.Errorf("%w; locks at other primaries work", u.Err)
		}
		return err
	}
	return nil
}

// watchPrimaries pings the primaries of a Cluster. Calls show only that some of them work.
func (c *Client) watchPrimaries() {
	tick := time.NewTicker(pingEvery)
	defer tick.Stop()
	for {
		select {
		case <-c.life.Done():
			return
		case <-tick.C:
		}
		ctx, cancel := context.WithTimeout(c.life, pingTimeout)
		err := c.pingPrimaries(ctx)
		cancel()
		c.health.mu.Lock()
		c.health.partErr = err
		c.health.mu.Unlock()
	}
}

// ping pings s. If the connection breaks it pings again over a new one.
func (s *server) ping(ctx context.Context) (err error) {
	for range 2 {
		// A new connection answers before Redis counts as down.
		if _, _, err = s.calls.Do(ctx, 0, pingTimeout/2, []any{"ping"}); !broken(err) {
			break
		}
	}
	if errors.Is(err, conn.ErrLeft) {
		err = fmt.Errorf("ping: no answer: %w", context.Cause(ctx))
	}
	return err
}
