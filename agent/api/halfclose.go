package api

import (
	"context"
	"net"
	"net/http"
	"net/http/httptrace"
	"time"
)

// streamEndTimeout bounds the wait for the agent to end a stream that was half closed. The agent
// needs at most one round trip to Redis for that.
const streamEndTimeout = time.Second

// A heldStream is the answer to a request whose effect lasts while its connection is open: a hold
// or a candidacy.
type heldStream struct {
	*http.Response
	conn net.Conn
}

func (c *Client) openHeldStream(ctx context.Context, path string, body []byte) (*heldStream, error) {
	var conn net.Conn
	trace := &httptrace.ClientTrace{GotConn: func(got httptrace.GotConnInfo) { conn = got.Conn }}
	resp, err := c.openStream(httptrace.WithClientTrace(ctx, trace), http.MethodPost, path, nil, body, "application/x-ndjson")
	if err != nil {
		return nil, err
	}
	return &heldStream{resp, conn}, nil
}

// halfClose closes the sending side of the connection. The agent then undoes the request's effect
// and ends the answer, so the end of Body confirms it. Reads fail after streamEndTimeout.
// halfClose reports false if the connection cannot do that, or may serve other requests.
func (s *heldStream) halfClose() bool {
	conn, ok := s.conn.(interface{ CloseWrite() error })
	if !ok || !s.Close {
		return false
	}
	return s.conn.SetDeadline(time.Now().Add(streamEndTimeout)) == nil && conn.CloseWrite() == nil
}
