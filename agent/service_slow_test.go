package agent_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	mdns "github.com/miekg/dns"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// slowServer is the target of a check that responds with 200, but too late while busy is set.
type slowServer struct{ busy atomic.Bool }

const slowServerTimeout = 100 * time.Millisecond

func (s *slowServer) dial(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	go func() {
		defer server.Close()
		if _, err := http.ReadRequest(bufio.NewReader(server)); err != nil {
			return
		}
		if s.busy.Load() {
			_ = server.SetReadDeadline(time.Now().Add(10 * slowServerTimeout))
			_, _ = io.Copy(io.Discard, server)
		}
		_, _ = io.WriteString(server, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
	}()
	return client, nil
}

// The only instance of web answers its check late. Another host offers it, and reports the service as down.
func TestSlowServiceIsOfferedButReportedAsDown(t *testing.T) {
	t.Parallel()
	var server slowServer
	a := start(t, func(c *agent.Config) {
		c.Seams.CheckDial = server.dial
		check := agent.CheckConfig{HTTP: "http://10.0.0.1/", Interval: time.Second, Timeout: slowServerTimeout, Rise: 1, Fall: 1}
		c.Services = []agent.ServiceConfig{{Name: "web", Addr: "10.0.0.1", Port: 80, Check: check}}
	})
	b := start(t, func(c *agent.Config) {
		c.Name = "b"
		c.Join = []string{a.GossipAddr()}
		c.DNS.Addr = "127.0.0.1:0"
		c.Consul.Addr = "127.0.0.1:0"
	})
	c := client(t, b)
	listed := func(want string) func() bool {
		return func() bool {
			group, _ := c.Service(t.Context(), "web", api.ServicesQuery{Eligible: true})
			return len(group.Instances) == 1 && fmt.Sprint(group.Instances[0].Health, " ", group.Instances[0].Slow) == want
		}
	}
	testenv.Eventually(t, "the instance passes", listed("passing false"))
	server.busy.Store(true)
	testenv.Eventually(t, "the instance is listed as slow", listed("critical true"))

	if next, err := c.Next(t.Context(), api.NextQuery{Service: "web"}); err != nil || next.Peers[0].Tier != api.TierLastResort {
		t.Errorf("Next = %+v, %v; want the instance as a last resort", next, err)
	}
	if answer := queryName(t, b, "web.next.peer.", mdns.TypeA); len(answer) != 1 {
		t.Errorf("A web.next.peer = %v, want 1 record", answer)
	}
	if _, _, body := consulGet(t, b, "health/service/web?passing", nil); strings.TrimSpace(body) != "[]" {
		t.Errorf("passing instances in Consul's API = %s, want none", body)
	}
	if status, err := c.Status(t.Context()); err != nil || !slices.Contains(status.Services.Down, "web") {
		t.Errorf("services that are down = %v, %v; want web", status.Services.Down, err)
	}
	server.busy.Store(false)
	testenv.Eventually(t, "the instance passes again", listed("passing false"))
}
