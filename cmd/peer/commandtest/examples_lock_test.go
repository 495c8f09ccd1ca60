//go:build linux

package commandtest

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// The example client measures its deadline from the time of its request, and enforces it even if
// the agent stops responding.
func TestExampleHTTPLockClientEnforcesItsDeadline(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	requireInterpreters(t)
	const (
		pause    = "" // stands for a pause of three seconds
		acquired = `{"type":"acquired","fence":7,"elapsed_ms":0,"expires_in_ms":3000}`
	)
	var wg sync.WaitGroup
	for _, tt := range []struct {
		name    string
		lines   []string
		command string
		code    int
		prints  string
	}{
		{"granted after a wait", []string{pause, `{"type":"acquired","fence":7,"elapsed_ms":3000,"expires_in_ms":3000}`}, "echo $FENCE", 0, "7\n"},
		{"the grant is late", []string{pause, acquired}, "echo $FENCE", exit.LockLost, ""},
		{"the agent hangs", []string{acquired}, "exec sleep 60", exit.LockLost, ""},
		{"renewed", []string{acquired, `{"type":"held","elapsed_ms":1,"expires_in_ms":60000}`}, "sleep 3; echo done", 0, "done\n"},
	} {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			for _, line := range tt.lines {
				if line == pause {
					time.Sleep(3 * time.Second)
					continue
				}
				fmt.Fprintln(w, line)
				_ = http.NewResponseController(w).Flush()
			}
			<-r.Context().Done()
		}))
		t.Cleanup(s.Close)
		for _, language := range []string{"python", "node"} {
			wg.Go(func() {
				t.Run(language+"/"+tt.name, func(t *testing.T) {
					p := httpLockClient(t, s.Listener.Addr().String(), language, "x", "sh", "-c", tt.command)
					if code := p.run(); code != tt.code || p.out.String() != tt.prints {
						t.Errorf("exit status %d and stdout %q, want %d and %q: %s", code, &p.out, tt.code, tt.prints, &p.errOut)
					}
				})
			})
		}
	}
	wg.Wait()
}

// With two slots, two of four hosts restart at a time. The next one starts when either has
// recovered.
func TestExampleRollingRestartRunsTwoAtATime(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	requireTool(t, "curl")
	r := testredis.StartAny(t)
	c := lockClient(t, r)
	web := startBackend(t, "web")
	began := newLineLog(t)
	dir := t.TempDir()
	restart := putFile(t, dir, "restart", `echo $1 >>`+began.path+`; until test -e "$0.$1"; do sleep 0.1; done`)
	var seeds []string
	var sockets [][]string
	for _, name := range []string{"a", "b", "c", "d"} {
		host := startAgent(t, name, func(c *agent.Config) { c.Join = seeds; web.announceWeb(c) })
		socket := "PEER_HTTP_ADDR=unix://" + host.Socket()
		seeds = []string{host.GossipAddr()}
		sockets = append(sockets, []string{socket})
		w := peerWatch(t, host, r, "--event", "restart-web", "--lock", "restart-web", "--slots", "2", "--", "../examples/rolling-restart/restart-web")
		w.Env = append(w.Env, socket, "SLOTS=2", "PAUSE=0", "MIN_HEALTHY=0", "RESTART=sh "+restart+" "+name, fmt.Sprintf("HEALTH=http://127.0.0.1:%d/healthz", web.port))
		w.start()
		awaitSubscriber(t, host)
	}
	inRotation := func(n int) bool {
		return !slices.ContainsFunc(sockets, func(env []string) bool {
			_, out, _ := runInProcess(t, env, "services", "--eligible", "-o", "addr", "web")
			return len(strings.Fields(out)) != n
		})
	}
	testenv.Eventually(t, "all are in rotation", func() bool { return inRotation(4) })
	if code, _, text := runInProcess(t, sockets[0], "event", "restart-web"); code != 0 {
		t.Fatal(text)
	}
	for back := range 4 {
		out := min(2, 4-back)
		waiting := max(2-back, 0)
		testenv.Eventually(t, fmt.Sprintf("%d are back, %d restart and %d wait", back, out, waiting), func() bool {
			return len(began.lines()) == back+out && len(inspect(t, c, "restart-web").Waiters) == waiting && inRotation(4-out)
		})
		putFile(t, dir, "restart."+began.lines()[back], "")
	}
	testenv.Eventually(t, "all instances are back in rotation", func() bool { return inRotation(4) })
}
