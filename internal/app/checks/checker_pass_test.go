package checks

import (
	"context"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// When one of a service's two probes starts failing, OnPass must not report a newer pass, even
// though the service still counts as healthy.
func TestLastPassTimeAdvancesOnlyWhileAllProbesPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var down atomic.Bool
		var latest atomic.Pointer[time.Time]
		c := Start(Config{
			OnPass: func(_ string, began time.Time) { latest.Store(&began) },
			Dial: func(_ context.Context, _, addr string) (net.Conn, error) {
				if addr == "web:80" && down.Load() {
					return nil, syscall.ECONNREFUSED
				}
				client, server := net.Pipe()
				return client, server.Close()
			},
		})
		defer c.Close()
		if err := c.Set("web", Spec{TCP: "web:80"}, Spec{TCP: "db:5432", Interval: time.Second}, Spec{TTL: time.Hour}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		down.Store(true)
		crashed := time.Now()
		time.Sleep(15 * time.Second)
		if got := latest.Load(); got == nil || !got.Before(crashed) {
			t.Errorf("last time reported to OnPass = %v, want a time before the crash at %v", got, crashed)
		}
	})
}
