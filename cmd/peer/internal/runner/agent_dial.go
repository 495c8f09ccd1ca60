package runner

import (
	"context"
	"fmt"
	"io/fs"
	"net"
	"sync"
	"time"
)

// agentDialTimeout bounds a connection to the agent, which is usually on this host.
const agentDialTimeout = 2 * time.Second

// A leaseDialer connects to the agent for one lease. If it has begun at the unix socket, it stays
// there. A client falls back to TCP while the socket is missing, but over TCP the next agent would
// not know the user, and any user can listen at the port of an agent that is away.
type leaseDialer struct {
	mu           sync.Mutex
	firstNetwork string // the network of the first connection
}

func (d *leaseDialer) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	d.mu.Lock()
	first := d.firstNetwork
	d.mu.Unlock()
	if first == "unix" && network != first {
		return nil, fmt.Errorf("the agent's socket: %w", fs.ErrNotExist)
	}
	dialer := net.Dialer{Timeout: agentDialTimeout}
	conn, err := dialer.DialContext(ctx, network, addr)
	d.mu.Lock()
	defer d.mu.Unlock()
	if err == nil && d.firstNetwork == "" {
		d.firstNetwork = network
	}
	return conn, err
}
