package api

import (
	"context"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"time"
)

// acquireOrWithdraw is like Acquire, but does not lose a grant that is on its way when ctx ends,
// which would block the lock for its whole TTL. It closes only the sending side of the connection.
// The agent then withdraws the request, and its response has streamEndTimeout to arrive.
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
	private := *c
	private.http = c.private.get(c.http)
	l, err := private.Acquire(httptrace.WithClientTrace(requestCtx, trace), name, o)
	intact := stop()
	if intact {
		c.private.put(private.http)
	} else {
		private.http.CloseIdleConnections()
	}
	return l, err
}

// A privatePool has idle HTTP clients that serve one request at a time. A shared client would give
// a half-closed connection to the next request, which would fail.
type privatePool chan *http.Client

// get returns an idle client, or a new one with the settings of template.
func (p privatePool) get(template *http.Client) *http.Client {
	select {
	case client := <-p:
		return client
	default:
		client := *template
		client.Transport = template.Transport.(*http.Transport).Clone()
		return &client
	}
}

func (p privatePool) put(client *http.Client) {
	select {
	case p <- client:
	default:
		client.CloseIdleConnections()
	}
}

func (p privatePool) closeIdle() {
	for {
		select {
		case client := <-p:
			client.CloseIdleConnections()
		default:
			return
		}
	}
}
