package e2e

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/testcluster"
)

// metricLines returns the samples of n's metrics that match pattern.
func metricLines(w *World, n *Node, pattern string) string {
	page, err := n.Client().Raw(w.Context(), http.MethodGet, "/metrics", nil, nil)
	noError(w, err)
	return strings.Join(regexp.MustCompile("(?m)^"+pattern+".*").FindAllString(string(page), -1), "\n")
}

func TestHealthyGoLocksReuseConnectionsAndAreNotRenewed(t *testing.T) {
	testcluster.Virtual(t, func(w *World) {
		w.StartRedis()
		n := w.Start(testcluster.Spec{Name: "a", Redis: true})
		var dials atomic.Int64
		c, err := api.NewClient(n.Client().Addr(), api.WithDialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
			dials.Add(1)
			return n.Dial(ctx, network, addr)
		}))
		noError(w, err)
		defer c.Close()
		idleConns := metricLines(w, n, "peer_http_connections ")

		const callers = 16
		for range 5 {
			var burst sync.WaitGroup
			for i := range callers {
				burst.Go(func() {
					noError(w, c.Do(w.Context(), fmt.Sprint(i), api.LockOptions{}, func(context.Context, uint64) error {
						time.Sleep(100 * time.Millisecond)
						return nil
					}))
				})
			}
			burst.Wait()
		}
		if got := dials.Load(); got != 2*callers {
			w.Errorf("five bursts opened %d connections, want two for each of %d callers", got, callers)
		}
		if got := metricLines(w, n, `peer_http_requests_total.code="(200|499|5..)".*renew`); got != "" {
			w.Errorf("renewals = %s, want none that ran or failed", got)
		}
		w.Sleep(6 * time.Second)
		if got := metricLines(w, n, "peer_http_connections "); got != idleConns {
			w.Errorf("connection metric 6s after the bursts = %s, want %s", got, idleConns)
		}
	})
}

func TestClientDisconnectIsNotCountedAsAServerError(t *testing.T) {
	testcluster.Virtual(t, func(w *World) {
		redis := w.StartRedis()
		n := w.Start(testcluster.Spec{Name: "a", Redis: true})
		lease, err := n.Client().Acquire(w.Context(), "held", api.LockOptions{TTL: time.Hour})
		noError(w, err)
		hangUp := func(method, path, body string) {
			ctx, cancel := context.WithTimeout(w.Context(), 200*time.Millisecond)
			defer cancel()
			_, _ = n.Client().Raw(ctx, method, path, nil, []byte(body))
		}
		hangUp(http.MethodPost, "/v1/locks/held", `{"wait_ms":60000}`)
		hangUp(http.MethodPost, "/v1/locks/held/renew", fmt.Sprintf(`{"lease":%q,"wait":true}`, lease.Lease))
		redis.Stall()
		hangUp(http.MethodGet, "/v1/locks/held", "")
		w.Sleep(10 * time.Second)
		const serverErrors = `peer_http_requests_total.code="5.*locks`
		if got := metricLines(w, n, serverErrors); got != "" {
			w.Errorf("server errors after three hang-ups = %s, want none", got)
		}

		err = n.Client().Release(w.Context(), lease)
		if got := metricLines(w, n, serverErrors); !strings.Contains(got, "502") {
			w.Errorf("after Release returned %v, the server error metrics = %q, want a 502", err, got)
		}
	})
}

// After an error, the caller would repeat work that is done.
func TestDoSucceedsIfRedisHangsDuringRelease(t *testing.T) {
	testcluster.Virtual(t, func(w *World) {
		redis := w.StartRedis()
		c := w.Start(testcluster.Spec{Name: "a", Redis: true}).Client()
		err := c.Do(w.Context(), "job", api.LockOptions{}, func(context.Context, uint64) error {
			redis.Stall()
			return nil
		})
		if err != nil {
			w.Errorf("Do = %v, want nil", err)
		}
	})
}
