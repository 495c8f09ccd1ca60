package lockclient

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/lockclient/internal/conn"
)

// A server is one primary. Renewals have their own connection, so that no other call can
// delay them.
type server struct {
	node            *redis.Client
	calls, renewals *conn.Mux
	demoted         atomic.Bool // it has become a replica, and its successor has not answered yet
}

// server returns the server that has the lock at key.
func (c *Client) server(ctx context.Context, key string) (*server, error) {
	switch rdb := c.rdb.(type) {
	case *redis.Client:
		return c.serverOf(rdb), nil
	case *redis.ClusterClient:
		if c.located.Load() {
			node, err := rdb.MasterForKey(ctx, key)
			if err != nil {
				return nil, err
			}
			return c.serverOf(node), nil
		}
		node, err := c.locateFirst(ctx, rdb, key)
		if err != nil {
			return nil, err
		}
		c.located.Store(true)
		return c.serverOf(node), nil
	}
	return nil, fmt.Errorf("unexpected client %T", c.rdb)
}

// serverOf returns the server for node. go-redis uses the same node as long as it is part
// of the Cluster.
func (c *Client) serverOf(node *redis.Client) *server {
	if s, ok := c.servers.Load(node); ok {
		return s.(*server)
	}
	c.opening.Lock()
	defer c.opening.Unlock()
	if s, ok := c.servers.Load(node); ok {
		return s.(*server)
	}
	s := &server{node: node, calls: c.open(node, forCalls), renewals: c.open(node, forRenewals)}
	if c.unplugged {
		s.close() // it will never connect
	}
	c.servers.Store(node, s)
	return s
}

func (s *server) close() {
	s.calls.Close()
	s.renewals.Close()
}

// A purpose tells the dialer what a connection is for, as a value of the context.
// go-redis passes the context on to the dialer for subscriptions, which it does not pool.
type purpose struct {
	life    context.Context // the connection ends with it
	renewal bool
	conn    net.Conn // the new connection, set by the dialer
}

type purposeKey struct{}

const (
	forCalls    = false
	forRenewals = true
)

// open returns a Mux for node. go-redis finds the address, dials, encrypts, authenticates
// and selects the database. After that only the Mux uses the connection.
func (c *Client) open(node *redis.Client, renewal bool) *conn.Mux {
	return conn.Open(conn.Config{Timeout: c.timeout, Dial: func(ctx context.Context) (net.Conn, int, error) {
		p := &purpose{life: ctx, renewal: renewal}
		ps := node.Subscribe(context.WithValue(ctx, purposeKey{}, p))
		// Ping connects, but does not wait for its reply.
		if err := ps.Ping(context.WithValue(ctx, purposeKey{}, p)); err != nil {
			ps.Close()
			if ctx.Err() == nil {
				c.dials.failed(err)
			}
			return nil, 0, err
		}
		return plainConn{p.conn, ps}, 1, nil
	}})
}

// A plainConn is a connection that go-redis has set up for a subscription, but does not
// use.
type plainConn struct {
	net.Conn
	ps *redis.PubSub
}

// NetConn returns the connection that the dialer has made, for the Mux to set its options.
func (c plainConn) NetConn() net.Conn {
	if g, ok := c.Conn.(interface{ dialled() net.Conn }); ok {
		return g.dialled()
	}
	return c.Conn
}

// Close closes the connection, also for go-redis.
func (c plainConn) Close() error { return c.ps.Close() }

// prepareRenewals dials the connection for renewals of the lock at key, so that the first
// renewal does not have to wait for it.
func (c *Client) prepareRenewals(key string) {
	if srv, err := c.server(c.life, key); err == nil {
		srv.renewals.Prepare()
	}
}

// sendPing pings a random server.
func (c *Client) sendPing() error {
	srv, err := c.server(c.life, strconv.Itoa(rand.IntN(1<<14)))
	if err != nil {
		return err
	}
	return srv.ping(c.life)
}

// disconnect closes all connections and prevents new ones.
func (c *Client) disconnect() {
	c.hangUp()
	c.opening.Lock()
	c.unplugged = true
	c.opening.Unlock()
	c.servers.Range(func(_, s any) bool {
		s.(*server).close()
		return true
	})
	c.rdb.Close()
	if c.sentinels != nil {
		c.sentinels.close()
	}
}

// callPatience is how long a reply may be missing before a new connection is dialled: the
// server may be busy with a slow script.
const callPatience = 2 * time.Second

// resend is how often a script is sent again because its connection broke.
const resend = 3

// A receipt says how a script was sent.
type receipt struct {
	// last is the last attempt, or nil if it was not sent. If it has no reply, the script may
	// still run, but before everything that last is Before.
	last *conn.Call
	// again is true if an earlier attempt may have run. Then the outcome of the last one does
	// not show all that has happened.
	again bool
}

// mayHaveRun reports whether Redis may have changed something in a call that ended with err.
func (t receipt) mayHaveRun(err error) bool { return t.again || !notExecuted(err) }

// call runs s on the server that has its keys, and returns the reply, or an error from
// explain. args are from arguments, and not kept. When grace has passed since ctx was
// done, it returns ctx's cause.
func (c *Client) call(ctx context.Context, grace time.Duration, s *script, args []any) (reply any, left receipt, err error) {
	key := args[argKeys].(string)
	srv, err := c.server(ctx, key)
	if err == nil {
		reply, left, err = c.send(ctx, grace, srv, s, args)
	}
	if errors.Is(err, conn.ErrLeft) {
		return nil, left, context.Cause(ctx)
	}
	if err != nil {
		err = c.explainAt(key, err)
	}
	if s == inspectScript {
		c.noteReadResult(ctx, err)
	} else {
		c.noteResult(ctx, err)
	}
	return reply, left, err
}

// send runs s on srv. If the connection breaks it sends s again, because scripts are
// idempotent. Only forceScript is not: the second time it would hit the next holder.
func (c *Client) send(ctx context.Context, grace time.Duration, srv *server, s *script, args []any) (reply any, call receipt, err error) {
	args[1] = &s.hash
	unknown := false
	for attempt := 0; ; attempt++ {
		reply, call.last, err = srv.calls.Do(ctx, grace, callPatience, args)
		c.noteRole(srv, err)
		switch {
		case err == nil:
			return reply, call, nil
		case redis.HasErrorPrefix(err, "NOSCRIPT"):
			// The source is long, so only one of the concurrent callers sends it at first.
			if c.preload(srv.calls) || unknown {
				args = s.withSource(args)
			}
			unknown = true
		case redirected(err):
			reply, err = c.redirect(ctx, srv, err, s, args)
			return reply, call, err
		case !broken(err) || attempt == resend || c.closing.Load(), s == forceScript && !conn.Demoted(err):
			return reply, call, err
		case call.last != nil && !conn.Demoted(err):
			call.again = true
		}
	}
}

// noteRole opens the subscription to srv again when a new primary answers at its address,
// because a replica keeps its subscribers. err is from a call.
func (c *Client) noteRole(srv *server, err error) {
	switch {
	case err != nil:
		if conn.Demoted(err) {
			srv.demoted.Store(true)
		}
	case srv.demoted.Load():
		srv.demoted.Store(false)
		c.resubscribe(srv)
	}
}

// redirect runs s on the server to which srv redirects with err. That server may not know
// the script yet.
func (c *Client) redirect(ctx context.Context, srv *server, err error, s *script, args []any) (any, error) {
	if redis.HasErrorPrefix(err, "MOVED") {
		c.resubscribe(srv)
	}
	return c.rdb.Do(ctx, s.withSource(args)...).Result() // go-redis follows the redirection
}

// redirected reports whether a node of a Cluster says that another node has the slot, or
// will have it soon.
func redirected(err error) bool {
	return redis.HasErrorPrefix(err, "MOVED") || redis.HasErrorPrefix(err, "ASK") || redis.HasErrorPrefix(err, "TRYAGAIN")
}
