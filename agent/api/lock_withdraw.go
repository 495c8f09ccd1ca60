package api

import (
	"context"
	"net"
	"net/http/httptrace"
	"sync/atomic"
	"time"
)

// acquireOrWithdraw is like Acquire, but does not lose a grant that is on its way when ctx ends,
// which would block the lock for its whole TTL. It closes only the sending side of the connection.
// The agent then withdraws the request, and its response has streamEndTimeout to arrive.
//
// c must be the private copy of one call of Do. Its HTTP client is replaced after a withdrawal.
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
	l, err := c.Acquire(httptrace.WithClientTrace(requestCtx, trace), name, o)
	intact := stop()
	if !intact {
		c.http.CloseIdleConnections()
		c.http = c.private.get(c.http)
	}
	return l, err
}
