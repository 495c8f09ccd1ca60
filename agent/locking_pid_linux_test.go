package agent_test

import (
	"os"
	"testing"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// If a lock request has no PID, the agent uses the PID that the kernel reports for the Unix socket.
// Over TCP, no PID is shown.
func TestLockHolderPIDDefaultsToPIDOfUnixSocketClient(t *testing.T) {
	t.Parallel()
	redis := testredis.StartEmbedded(t)
	var socket string
	a := start(t, func(c *agent.Config) {
		c.Redis.URL = "redis://" + redis.Addr()
		socket = "unix://" + c.HTTP.Socket
	})
	for name, tt := range map[string]struct {
		addr, body string
		want       int
	}{
		"tcp":    {a.HTTPAddr(), `{}`, 0},
		"socket": {socket, `{}`, os.Getpid()},
		"sent":   {socket, `{"pid":42}`, 42},
	} {
		c, err := api.NewClient(tt.addr)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.Raw(t.Context(), "POST", "/v1/locks/"+name, nil, []byte(tt.body)); err != nil {
			t.Fatal(err)
		}
		lock, err := c.Lock(t.Context(), name)
		if err != nil || lock.Holder.PID != tt.want {
			t.Errorf("holder of the lock %s = %+v, error %v; want PID %d", name, lock.Holder, err, tt.want)
		}
	}
}
