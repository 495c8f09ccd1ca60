package agent_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// Half of the space for registrations is reserved for operators. Other users cannot fill it.
func TestUserQuotaReservesSpaceForOperators(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	long := strings.Repeat("x", 250)
	var tags []string
	for i := range 16 {
		tags = append(tags, fmt.Sprint(i, long))
	}
	for _, tt := range []struct {
		local bool
		fit   int // the number of 4 KB registrations that fit
	}{{false, 7}, {true, 60}} {
		a := start(t, nil)
		user := tcpClient(t, a)
		r := api.Registration{Port: 1, Tags: tags, Local: tt.local}
		n := 0
		var err error
		for ; n < 200; n++ {
			if err = user.Register(t.Context(), fmt.Sprint("s", n), r); err != nil {
				break
			}
		}
		if n != tt.fit || !strings.Contains(fmt.Sprint(err), "have used up their quota") {
			t.Errorf("local=%v: a user registered %d services, want %d and then a quota error; got %v", tt.local, n, tt.fit, err)
		}
		if err := user.Register(t.Context(), "s0", r); err != nil {
			t.Errorf("local=%v: repeating a registration with a full quota = %v, want nil", tt.local, err)
		}
		for i := range tt.fit {
			if err := client(t, a).Register(t.Context(), fmt.Sprint("own", i), r); err != nil {
				t.Fatalf("local=%v: Register of the operator's service %d = %v, want nil", tt.local, i, err)
			}
		}
	}
}

// tcpClient returns an unauthenticated client that cannot fall back to the socket.
func tcpClient(t *testing.T, a *agent.Agent) *api.Client {
	c, err := api.NewClient(a.HTTPAddr(), api.WithDialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
		if network == "unix" {
			return nil, errors.New("not this way")
		}
		return new(net.Dialer).DialContext(ctx, network, addr)
	}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// If the caller passes a wrong token explicitly, the request fails even if the user has access
// through the socket. If the token comes from the settings, which may have changed since the agent
// started, the client falls back to the socket.
func TestWrongTokenFailsOnlyIfPassedExplicitly(t *testing.T) {
	testenv.NeedsUnix(t, "the agent's socket")
	t.Parallel()
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte("\ufeffright\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	a := start(t, func(c *agent.Config) {
		c.HTTP.TokenFile = file
		c.HTTP.Socket = filepath.Join(testenv.ShortDir(t), "s")
	})
	for _, c := range []struct {
		token api.Option
		want  string
	}{
		{api.WithToken("right"), "404 no-such-member"},
		{api.WithToken("wrong"), "401 unauthorized"},
		{api.WithSpareToken("wrong"), "404 no-such-member"},
		{api.WithToken(""), "404 no-such-member"},
	} {
		client, err := api.NewClient(a.HTTPAddr(), c.token)
		if err != nil {
			t.Fatal(err)
		}
		if got := kindOf(client.Forget(t.Context(), "x")); got != c.want {
			t.Errorf("Forget = %s, want %s", got, c.want)
		}
		client.Close()
	}
}
