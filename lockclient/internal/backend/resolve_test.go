package backend

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/internal/base/redisconn"
)

func TestLookupAndConnectionHaveSeparateTimeouts(t *testing.T) {
	const up, silent, unreachable = "192.0.2.1", "192.0.2.2", "2001:db8::1"
	const announced = "the Sentinels announce this address: it must be up, and reachable from this host"
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) {
		switch host, _, _ := net.SplitHostPort(addr); host {
		case up:
			conn, _ := net.Pipe()
			return conn, nil
		case silent:
			<-ctx.Done()
			return nil, ctx.Err()
		}
		return nil, errors.New("no route")
	}
	for _, tt := range []struct {
		name     string
		lookup   time.Duration
		ips      []string
		wantTook time.Duration
		wantFix  string // empty if the dial succeeds
	}{
		{"lost query", 5100 * time.Millisecond, []string{up}, 5100 * time.Millisecond, ""},
		{"no name server", time.Hour, nil, 8 * time.Second, dnsFix},
		{"silent Redis", 0, []string{silent}, 5 * time.Second, announced},
		{"first address works", 0, []string{up, silent}, 0, ""},
		{"first address fails", 0, []string{unreachable, up}, 0, ""},
		{"two silent addresses", 0, []string{silent, silent, up}, 600 * time.Millisecond, ""},
		{"no address works", 0, []string{silent, unreachable, silent}, 5 * time.Second, announced},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				lookup := func(ctx context.Context, host string) (addrs []netip.Addr, _ error) {
					if !sleep(ctx, tt.lookup, nil) {
						return nil, &net.DNSError{Err: "i/o timeout", Name: host, IsTimeout: true}
					}
					for _, ip := range tt.ips {
						addrs = append(addrs, netip.MustParseAddr(ip))
					}
					return addrs, nil
				}
				d := dialer{lifetime: t.Context(), cfg: &Config{Dial: dial, Lookup: lookup, Files: &redisconn.Files{}}}
				began := time.Now()
				_, err := d.open(t.Context(), target{network: "tcp", addr: "redis.test:6379", announcer: "the Sentinels announce"})
				fix := ""
				if e, ok := errors.AsType[*Error](classifyError("", err)); ok {
					fix = e.Fix
				}
				if took := time.Since(began); took != tt.wantTook || fix != tt.wantFix {
					t.Errorf("open = %v with the fix %q after %v, want the fix %q after %v", err, fix, took, tt.wantFix, tt.wantTook)
				}
			})
		})
	}
}
