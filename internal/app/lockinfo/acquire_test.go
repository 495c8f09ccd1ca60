package lockinfo_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/app/lockinfo"
	"github.com/peerhq/peer/internal/testkit/memnet"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
)

// A breakingConn breaks on each request for the lock demo while broken is set.
type breakingConn struct {
	net.Conn
	broken *atomic.Bool
}

func (c breakingConn) Write(b []byte) (int, error) {
	if c.broken.Load() && bytes.Contains(b, []byte("{demo}")) {
		c.Close()
		return 0, io.EOF
	}
	return c.Conn.Write(b)
}

func TestAcquireWithinWaitsForHeldLockOnlyUntilTimeout(t *testing.T) {
	const replyTimeout = time.Minute
	for name, tt := range map[string]struct {
		wait, heldFor, roundTrip time.Duration
		broken                   bool
		want                     error
		requests                 int
	}{
		"free":                        {requests: 1},
		"free, and slower than wait":  {wait: time.Millisecond, roundTrip: 100 * time.Millisecond, requests: 1},
		"held for longer than wait":   {wait: time.Second, heldFor: 2 * time.Second, want: lockclient.ErrHeld, requests: 2},
		"released in time":            {wait: 2 * time.Second, heldFor: time.Second, requests: 2},
		"without a limit":             {wait: lockinfo.WaitForever, heldFor: 2 * replyTimeout, requests: 1},
		"interrupted is not repeated": {wait: 30 * time.Second, broken: true, want: lockclient.ErrUnavailable, requests: 1},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Bubble(t, func(t *testing.T) {
				network := memnet.New(1, memnet.Link{Latency: time.Millisecond + tt.roundTrip/2})
				redis := testredis.StartSimulated(t, network.Host("10.0.0.1"))
				var broken atomic.Bool
				dial := func(ctx context.Context, kind, addr string) (net.Conn, error) {
					conn, err := network.Host("10.0.0.2").DialContext(ctx, kind, addr)
					return breakingConn{conn, &broken}, err
				}
				client, err := lockclient.Start(lockclient.Config{URL: "redis://" + redis.Addr(), Dial: dial})
				if err != nil {
					t.Fatal(err)
				}
				defer client.Close()
				if tt.heldFor > 0 {
					other, err := client.Acquire(t.Context(), "demo")
					if err != nil {
						t.Fatal(err)
					}
					defer time.AfterFunc(tt.heldFor, func() { _ = other.Release(t.Context()) }).Stop()
				}
				broken.Store(tt.broken)
				defer broken.Store(false)

				requests := 0
				opts := []lockclient.Option{counting[lockclient.Option](&requests)}
				_, err = lockinfo.AcquireWithin(t.Context(), client, "demo", tt.wait, replyTimeout, errors.New("time is up"), opts)
				if !errors.Is(err, tt.want) || requests != tt.requests {
					t.Errorf("AcquireWithin() = %v after %d requests, want %v after %d", err, requests, tt.want, tt.requests)
				}
			})
		})
	}
}

// counting returns an option that counts the requests to which it is applied.
func counting[Option ~func(Request), Request any](n *int) Option {
	return func(Request) { *n++ }
}
