package port

import (
	"context"
	"net/netip"
	"time"
)

// A knocker is a Network that can test a port more cheaply than by dialling and closing.
type knocker interface {
	knock(ctx context.Context, addr netip.AddrPort) error
}

// Knock tests whether another member's gossip port accepts a new connection within timeout.
func (p *Port) Knock(to netip.AddrPort, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(p.ctx, timeout)
	defer cancel()
	if k, ok := p.cfg.Network.(knocker); ok {
		return k.knock(ctx, to)
	}
	conn, err := p.cfg.Network.Dial(ctx, to)
	if err == nil {
		conn.Close()
	}
	return err
}
