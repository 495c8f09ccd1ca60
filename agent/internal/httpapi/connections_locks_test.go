package httpapi_test

import (
	"context"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// The pool is full, and other clients keep filling the overflow slots. A slow lock holder keeps its
// connection until its lease has ended.
func TestLockHolderStaysConnectedAtConnectionLimit(t *testing.T) {
	type step struct {
		path, body string
		status     int
	}
	acquire := step{"", `{}`, 200}
	renew := step{"/renew", `{"lease":"held"}`, 200}
	poll := step{"/renew", `{"lease":"held","wait":true}`, 200}
	redisDown := step{"/renew", `{"lease":"redis is down"}`, 502}
	lost := step{"/renew", `{"lease":"lost"}`, 409}
	release := step{"/release", `{"lease":"held"}`, 200}
	testenv.Bubble(t, func(t *testing.T) {
		a := newFakeAgent()
		failures := map[string]error{"redis is down": io.EOF, "lost": api.KindLockLost.Problem("lost", "stop")}
		a.locking = fakeLocks{
			acquire: func(context.Context, string, api.LockRequest) (api.Lease, error) { return api.Lease{}, nil },
			renew:   func(_, lease string) (api.Lease, error) { return api.Lease{}, failures[lease] },
			release: func(context.Context, string, string) (api.Released, error) { return api.Released{}, nil },
		}
		e := startServer(t, a, withConnPool(0))
		for _, steps := range [][]step{{acquire, poll, redisDown, release}, {renew, poll, lost}} {
			c, r := e.dialRaw("")
			for i, s := range steps {
				fmt.Fprintf(c, "POST /v1/locks/job%s HTTP/1.1\r\nHost: localhost\r\n%s\r\nContent-Length: %d\r\n\r\n%s", s.path, jsonType, len(s.body), s.body)
				resp := readResponse(t, r)
				isLast := i == len(steps)-1
				if resp.StatusCode != s.status || resp.Close != isLast {
					t.Fatalf("lock request %v: status = %d, Response.Close = %v; want status %d, Close = %v", s, resp.StatusCode, resp.Close, s.status, isLast)
				}
				for range 300 {
					e.dialRaw("GET /")
				}
				time.Sleep(time.Second)
			}
		}
	})
}
