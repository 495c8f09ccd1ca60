package locktest

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/peerhq/peer/internal/testkit/memnet"
	"github.com/peerhq/peer/lockclient"
)

// A Firewall can forget connections: what is written to them is lost, nothing arrives, and
// neither side is told.
type Firewall struct {
	mu    sync.Mutex
	conns []*firewalledConn
	until time.Time // it forgets new connections until then
	dials int       // since forget was called
}

type firewalledConn struct {
	net.Conn
	forgotten atomic.Bool
}

func (f *Firewall) Between(host *memnet.Host) func(*lockclient.Config) {
	return func(cfg *lockclient.Config) {
		cfg.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := host.DialContext(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			f.mu.Lock()
			defer f.mu.Unlock()
			c := &firewalledConn{Conn: conn}
			c.forgotten.Store(time.Now().Before(f.until))
			f.dials++
			f.conns = append(f.conns, c)
			return c, nil
		}
	}
}

// Forget forgets all connections, and new ones for d.
func (f *Firewall) Forget(d time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, c := range f.conns {
		c.forgotten.Store(true)
	}
	f.until = time.Now().Add(d)
	f.dials = 0
}

func (f *Firewall) Dialled() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.dials
}

func (c *firewalledConn) Write(b []byte) (int, error) {
	if c.forgotten.Load() {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

func (c *firewalledConn) Read(b []byte) (int, error) {
	for {
		n, err := c.Conn.Read(b)
		if err != nil || !c.forgotten.Load() {
			return n, err
		}
	}
}

// BreakAll closes the connections below go-redis, which learns of that only when it uses one.
func (f *Firewall) BreakAll() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, c := range f.conns {
		c.Close()
	}
}

// A ReplyDropper drops the reply to the next request for the lock demo, and breaks its connection.
type ReplyDropper struct {
	Armed     atomic.Bool
	Meanwhile func() // called before the loss; waits until the question was carried out
}

func (o *ReplyDropper) On(cfg *lockclient.Config) {
	dial := cfg.Dial
	if dial == nil {
		dial = (&net.Dialer{}).DialContext
	}
	cfg.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return &droppingConn{Conn: conn, replyDropper: o}, nil
	}
}

type droppingConn struct {
	net.Conn
	replyDropper *ReplyDropper
	asked        atomic.Bool
}

func (c *droppingConn) Write(b []byte) (int, error) {
	if c.replyDropper.Armed.Load() && bytes.Contains(b, []byte("peer:{demo}")) {
		c.asked.Store(true)
	}
	return c.Conn.Write(b)
}

func (c *droppingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	var late net.Error
	if errors.As(err, &late) && late.Timeout() {
		return n, err
	}
	if c.asked.Swap(false) && c.replyDropper.Armed.CompareAndSwap(true, false) {
		c.replyDropper.Meanwhile()
		c.Conn.Close()
		return 0, io.EOF
	}
	return n, err
}
