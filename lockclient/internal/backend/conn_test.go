//go:build unix

package backend

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/redis/go-redis/v9"
)

// The error of a dial whose caller has cancelled must not be returned to the next caller.
func TestAbandonedDialDoesNotFailTheNextCall(t *testing.T) {
	first, leave := context.WithCancel(t.Context())
	left := make(chan struct{})
	var dials atomic.Int32
	d := &dialer{lifetime: t.Context()}
	rdb := redis.NewClient(&redis.Options{
		Addr: miniredis.RunT(t).Addr(), MaxRetries: -1,
		Dialer: d.wrap(func(ctx context.Context, network, addr string) (net.Conn, error) {
			if dials.Add(1) > 1 {
				return new(net.Dialer).DialContext(ctx, network, addr)
			}
			leave()
			<-left
			return nil, errors.New("no route to host")
		}),
	})
	defer rdb.Close()
	if err := rdb.Ping(first).Err(); !errors.Is(err, context.Canceled) {
		t.Fatalf("the first Ping = %v, want context.Canceled", err)
	}
	close(left)
	for rdb.PoolStats().IdleConns == 0 {
		time.Sleep(time.Millisecond)
	}
	if err := rdb.Ping(t.Context()).Err(); err != nil {
		t.Errorf("the call after the cancelled dial failed: %v", err)
	}
}
