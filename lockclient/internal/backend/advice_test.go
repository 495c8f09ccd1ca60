//go:build unix

package backend

import (
	"context"
	"errors"
	"net"
	"strings"
	"syscall"
	"testing"

	"github.com/peerhq/peer/internal/base/redisconn"
)

func TestAdviceNamesBindLoopbackAndSentinelPorts(t *testing.T) {
	refused := &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
	announced := func(addr string) error {
		return classifyError(addr, &dialError{addr: addr, announcer: sentinelsAnnounce, err: refused})
	}
	for name, tt := range map[string]struct {
		err        error
		want, omit string
	}{
		"Redis on another host":      {classifyError("redis.lan:6379", refused), "`bind`", "Sentinel"},
		"Redis on this host":         {classifyError("127.0.0.1:6379", refused), "running there?", "`bind`"},
		"a Sentinel on another host": {sentinelError("10.0.0.1:26379", refused), "`bind`", "redis-server"},
		"an announced address":       {announced("10.0.0.1:6379"), "`bind`", "loopback"},
		"an announced loopback":      {announced("127.0.0.1:6379"), "`sentinel monitor`", "`bind`"},
		"a Sentinel in a redis://":   {classifyReply("h:26379", refused, "ERR unknown command 'evalsha'"), "redis+sentinel://", "`bind`"},
		"a proxy without PUBLISH":    {classifyReply("h:6379", refused, "ERR unknown command 'publish'"), "proxy", "Sentinel"},
	} {
		e, _ := errors.AsType[*Error](tt.err)
		if !strings.Contains(e.Fix, tt.want) || strings.Contains(e.Fix, tt.omit) {
			t.Errorf("%s: Fix = %q, want it with %q and without %q", name, e.Fix, tt.want, tt.omit)
		}
	}
}

func TestAdviceOmitsBindForAnAddressThatHasAnswered(t *testing.T) {
	const stopped, other = "10.0.0.1:6379", "10.0.0.2:6379"
	running := true
	d := dialer{lifetime: t.Context(), cfg: &Config{Files: new(redisconn.Files), Dial: func(context.Context, string, string) (net.Conn, error) {
		if !running {
			return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
		}
		conn, _ := net.Pipe()
		return conn, nil
	}}}
	if _, err := d.open(t.Context(), target{network: "tcp", addr: stopped}); err != nil {
		t.Fatal(err)
	}
	running = false
	for _, addr := range []string{stopped, other} {
		_, listed := d.open(t.Context(), target{network: "tcp", addr: addr})
		_, announced := d.open(t.Context(), target{network: "tcp", addr: addr, announcer: sentinelsAnnounce})
		for name, err := range map[string]error{
			"Redis": classifyError(addr, listed), "Sentinel": sentinelError(addr, listed), "the primary": classifyError(addr, announced),
		} {
			e, _ := errors.AsType[*Error](err)
			if strings.Contains(e.Fix, "`bind`") != (addr == other) {
				t.Errorf("%s at %s: Fix = %q, want `bind` only for %s, which has never answered", name, addr, e.Fix, other)
			}
		}
	}
}
