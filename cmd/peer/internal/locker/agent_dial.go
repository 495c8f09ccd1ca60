package locker

import (
	"context"
	"fmt"
	"io/fs"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/peerhq/peer/agent/api"
)

// agentDialTimeout bounds connecting to the agent, which is usually on this host.
const agentDialTimeout = 2 * time.Second

type dialFunc func(ctx context.Context, network, addr string) (net.Conn, error)

var errSocketGone = fmt.Errorf("the agent's socket: %w", fs.ErrNotExist)

// stayOffPort returns a dialFunc that refuses the agent's default port once it has reached a socket, because any
// program can listen there while the agent is down. An api.Client has that rule too, but a command opens many.
func stayOffPort(connect dialFunc) dialFunc {
	var hasUsedSocket atomic.Bool
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		if addr == api.DefaultAddr && hasUsedSocket.Load() {
			return nil, errSocketGone
		}
		conn, err := connect(ctx, network, addr)
		if err == nil && network == "unix" {
			hasUsedSocket.Store(true)
		}
		return conn, err
	}
}

// A leaseDialer dials the agent for the requests of one lock lease. It keeps to the network on which the agent has
// accepted the request, because the agent takes a caller on the Unix socket and one on TCP for different users. Falling
// back to TCP while the agent restarts would also be unsafe: any user can listen on the port of a stopped agent.
type leaseDialer struct {
	connect dialFunc

	mu      sync.Mutex
	network string // of the last connection
	isFixed bool
}

// keepNetwork refuses every other network than that of the last connection.
func (d *leaseDialer) keepNetwork() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.isFixed = true
}

func (d *leaseDialer) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	d.mu.Lock()
	isRefused := d.isFixed && network != d.network
	d.mu.Unlock()
	if isRefused {
		return nil, errSocketGone
	}
	conn, err := d.connect(ctx, network, addr)
	d.mu.Lock()
	defer d.mu.Unlock()
	if err == nil && !d.isFixed {
		d.network = network
	}
	return conn, err
}
