//go:build unix

package locker

import (
	"context"

	"github.com/peerhq/peer/internal/app/elector"
	"github.com/peerhq/peer/internal/app/jobs/recorder"
	"github.com/peerhq/peer/lockclient"
)

// Open returns a Locker for requests with the time to live and the command of r. It uses Redis
// directly if this user can read the Redis settings. Otherwise it goes through the agent, or fails
// with errWithoutRedis if that is not nil.
func Open(ctx context.Context, connector Connector, r Request, errWithoutRedis error) (Locker, error) {
	noHistory := false
	node := ""
	inheritsMajority := false
	releaseTimeout := ReleaseTimeout
	client, err := connector.Redis(ctx, func(c *lockclient.Config) {
		c.TTL = r.TTL
		c.Command = r.Command
		noHistory = c.NoHistory
		node = c.Node
		inheritsMajority = c.MajorityOf > 0 && connector.InheritsMajority()
		releaseTimeout = directReleaseTimeout(*c)
	})
	switch {
	case err != nil:
		return nil, err
	case client == nil && errWithoutRedis != nil:
		return nil, errWithoutRedis
	case client == nil:
		return agentLocker{NewAgentPublisher(connector, r.TTL), recorder.New()}, nil
	}
	publisher := elector.NewRedis(client)
	publisher.SetLockTTL(r.TTL)
	return redisLocker{client, publisher, recorder.New(), node, noHistory, inheritsMajority, releaseTimeout}, nil
}

// TieOf returns the Tie of held.
func TieOf(held Hold) Tie {
	switch h := held.(type) {
	case *lockclient.Lock:
		return Tie{Handle: h.Handle()}
	case *agentHold:
		return Tie{Conn: h.conn.raw}
	}
	return Tie{}
}
