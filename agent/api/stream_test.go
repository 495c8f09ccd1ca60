package api_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"iter"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/agent/api"
)

// The server offers to keep the connection alive, as a proxy does, so Go 1.27 would drain the body.
func TestAbandonedStreamDisconnectsAtOnce(t *testing.T) {
	for _, tt := range []struct {
		name, firstLine string
		use             func(*testing.T, *api.Client)
	}{
		{"Events", "data: {}\n", func(t *testing.T, c *api.Client) {
			readFirst(t, c.Events(t.Context(), api.EventID{}))
		}},
		{"SendAndWait", `{"status":"waiting"}`, func(t *testing.T, c *api.Client) {
			readFirst(t, c.SendAndWait(t.Context(), api.SendRequest{}, time.Minute))
		}},
		{"Hold", `{"type":"acquired","expires_in_ms":15000}`, func(t *testing.T, c *api.Client) {
			readFirst(t, c.Hold(t.Context(), "demo", api.LockOptions{}))
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				client, server := net.Pipe()
				lasted := make(chan time.Duration, 1)
				go func() { lasted <- serveEndlessStream(server, tt.firstLine+"\n") }()
				c, err := api.NewClient(api.DefaultAddr, api.WithDialer(func(context.Context, string, string) (net.Conn, error) { return client, nil }))
				if err != nil {
					t.Fatal(err)
				}
				tt.use(t, c)
				if got := <-lasted; got != 0 {
					t.Errorf("the connection stayed open for %v after the loop ended, want 0", got)
				}
			})
		})
	}
}

func readFirst[T any](t *testing.T, stream iter.Seq2[T, error]) {
	for _, err := range stream {
		if err != nil {
			t.Error(err)
		}
		synctest.Wait()
		return
	}
}

// serveEndlessStream responds with one chunk, and returns how long the client then stayed connected.
func serveEndlessStream(conn net.Conn, chunk string) time.Duration {
	if req, err := http.ReadRequest(bufio.NewReader(conn)); err == nil {
		_, _ = io.Copy(io.Discard, req.Body)
	}
	fmt.Fprintf(conn, "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nTransfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n", len(chunk), chunk)
	began := time.Now()
	_, _ = io.Copy(io.Discard, conn)
	return time.Since(began)
}
