package lockclient

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redis/go-redis/v9"
)

// ErrNotReplicated: too few replicas confirmed the grant in time, see
// Config.WaitReplicas. The lock was released.
var ErrNotReplicated = errors.New("lock not replicated")

// confirm waits until enough replicas know the grant of l, which costs two round trips.
// Otherwise it releases l and returns an error. A replica that has received a write has
// received all earlier ones, so confirm sends a renewal and then WAIT on the same
// connection.
func (c *Client) confirm(ctx context.Context, l *Lock) error {
	_, ended, err := detach(c, ctx, func(ctx context.Context) (struct{}, error) {
		srv, err := c.server(ctx, l.r.keys[0])
		if err != nil {
			return struct{}{}, explain(c.addr, err)
		}
		// go-redis cannot tell that an idle connection with TLS is closed, as after a failover.
		for idle := srv.node.PoolStats().IdleConns; ; idle-- {
			if err = c.confirmOn(ctx, srv, l); idle == 0 || !broken(err) {
				return struct{}{}, err
			}
		}
	})
	if err != nil {
		l.abandon(ended)
	}
	return err
}

func (c *Client) confirmOn(ctx context.Context, srv *server, l *Lock) error {
	conn := srv.node.Conn() // a separate one, because WAIT blocks the commands after it
	defer conn.Close()
	sent := now()
	s, args := l.renewal()
	args[1] = &s.hash
	cmd := redis.NewCmd(ctx, args...)
	err := conn.Process(ctx, cmd)
	if redis.HasErrorPrefix(err, "NOSCRIPT") {
		cmd = redis.NewCmd(ctx, s.withSource(args)...)
		err = conn.Process(ctx, cmd)
	}
	if err == nil {
		err = decodeOutcome(s, cmd.Val())
	}
	if err != nil {
		return explain(c.addr, err)
	}
	l.renewed(sent)
	patience := max(l.r.ttl/4, 100*time.Millisecond)
	n, err := conn.Wait(ctx, c.cfg.WaitReplicas, patience).Result()
	switch {
	case err != nil:
		return explain(c.addr, err)
	case n < int64(c.cfg.WaitReplicas):
		return fmt.Errorf("%w: %d of %d replicas confirmed within %v", ErrNotReplicated, n, c.cfg.WaitReplicas, patience)
	}
	return nil
}
