package api

import (
	"context"
	"net"
	"net/http/httptrace"
	"sync/atomic"
	"time"
)

// withOwnConnection returns a copy of c whose connection no other call uses. The caller must call done.
func (c *Client) withOwnConnection() (own *Client, done func()) {
	own = new(*c)
	own.http = c.private.get(c.http)
	return own, func() { c.private.put(own.http) }
}

// acquireOrWithdraw is requestLease, but does not lose a grant that is on its way when ctx ends,
// which would block the lock for its whole TTL. It closes only the sending side of the connection.
// The agent then withdraws the request, and its response has streamEndTimeout to arrive. If that
// is a grant, it is released.
//
// c must come from withOwnConnection. Its HTTP client is replaced after a withdrawal.
func (c *Client) acquireOrWithdraw(ctx context.Context, name string, o LockOptions) (Lease, error) {
	requestCtx, abort := context.WithCancel(context.WithoutCancel(ctx))
	defer abort()
	var conn atomic.Pointer[net.Conn]
	trace := &httptrace.ClientTrace{GotConn: func(got httptrace.GotConnInfo) {
		conn.Store(&got.Conn)
		if ctx.Err() != nil { // nothing has been sent yet
			got.Conn.Close()
		}
	}}
	stop := context.AfterFunc(ctx, func() {
		time.AfterFunc(streamEndTimeout, abort)
		current := conn.Load()
		if current == nil {
			abort()
			return
		}
		if sender, ok := (*current).(interface{ CloseWrite() error }); ok {
			_ = sender.CloseWrite()
		}
	})
	l, err := c.requestLease(httptrace.WithClientTrace(requestCtx, trace), name, o)
	isIntact := stop()
	if isIntact {
		return l, err
	}
	c.http.CloseIdleConnections()
	c.http = c.private.get(c.http)
	if err == nil {
		c.releaseUnused(ctx, l)
	}
	return Lease{}, context.Cause(ctx)
}
