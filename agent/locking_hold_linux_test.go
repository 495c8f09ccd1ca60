package agent_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"golang.org/x/sys/unix"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// When a client's host loses power, its lock is released promptly, but not before its lease ends.
// TCP alone would take 15 minutes, or give up too early with keep-alives.
func TestLockIsReleasedAfterClientPowerLoss(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	for name, keepAlive := range map[string]net.KeepAliveConfig{
		"retransmissions": {},
		"keep-alives":     {Enable: true, Idle: time.Second, Interval: time.Second, Count: 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const ttl = 7 * time.Second
			redis := miniredis.RunT(t) // its keys do not expire
			a := start(t, func(c *agent.Config) {
				c.Redis.URL = "redis://" + redis.Addr()
				c.Seams.Listen = func(ctx context.Context, network, addr string) (net.Listener, error) {
					return (&net.ListenConfig{KeepAliveConfig: keepAlive}).Listen(ctx, network, addr)
				}
			})
			c, err := net.Dial("tcp", a.HTTPAddr())
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			asked := time.Now()
			body := fmt.Sprintf(`{"ttl_ms":%d}`, ttl.Milliseconds())
			fmt.Fprintf(c, "POST /v1/locks/demo/hold HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
			for lines := bufio.NewScanner(c); !strings.Contains(lines.Text(), `"acquired"`); {
				if !lines.Scan() {
					t.Fatal("the hold stream ended before the lock was acquired: ", lines.Err())
				}
			}
			dropIncomingPackets(t, c)
			testenv.Eventually(t, "the lock is free", func() bool { return !redis.Exists("peer:{demo}") })
			if d := time.Since(asked); d < ttl*9/10 {
				t.Errorf("the lock was released after %v, want it held for at least 90%% of the TTL", d)
			}
		})
	}
}

func TestEventStreamEndsAfterClientPowerLoss(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	a := start(t, func(*agent.Config) {})
	c, err := net.Dial("tcp", a.HTTPAddr())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	fmt.Fprint(c, "GET /v1/events HTTP/1.1\r\nHost: localhost\r\n\r\n")
	if _, err := bufio.NewReader(c).ReadString('\n'); err != nil {
		t.Fatal(err)
	}
	dropIncomingPackets(t, c)
	operator := client(t, a)
	n := 0
	testenv.Eventually(t, "the stream has ended", func() bool {
		time.Sleep(500 * time.Millisecond)
		n++
		if _, err := operator.ChangeTags(t.Context(), api.TagsRequest{Set: map[string]string{"n": fmt.Sprint(n)}}); err != nil {
			t.Fatal(err)
		}
		resp, err := http.Get("http://" + a.HTTPAddr() + "/metrics")
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		metrics, _ := io.ReadAll(resp.Body)
		return strings.Contains(string(metrics), "peer_http_streams 0")
	})
}

// dropIncomingPackets makes the kernel drop all packets for c.
func dropIncomingPackets(t *testing.T, c net.Conn) {
	t.Helper()
	raw, err := c.(syscall.Conn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	_ = raw.Control(func(fd uintptr) {
		dropAll := &unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
		err = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, dropAll)
	})
	if err != nil {
		t.Fatal(err)
	}
}
