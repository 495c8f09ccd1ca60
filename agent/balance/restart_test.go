package balance_test

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/balance"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// While the agent is down, the Watch keeps its last view and reports the error and the view's age.
func TestWatchKeepsLastViewWhileAgentIsDown(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		a := newFakeAgent(t, "a", "b")
		var updates []string
		w := a.watch(func(c *balance.Config) {
			c.OnChange = func(v balance.View) { updates = append(updates, fmt.Sprint(len(v.Peers), v.Err != nil)) }
		})
		if err := w.Ready(t.Context()); err != nil {
			t.Fatal(err)
		}
		a.down()
		time.Sleep(time.Minute)
		v := w.View()
		var u *api.UnreachableError
		if names(w) != "a b" || !errors.As(v.Err, &u) || v.Age() < time.Minute {
			t.Errorf(`View() after a minute without the agent: peers %q, age %v, error %v; want peers "a b", an age of at least 1m and an *UnreachableError`, names(w), v.Age(), v.Err)
		}
		// The backoff doubles from 100 ms to 5 s, and jitter subtracts up to half.
		if v.Tries < 12 || v.Tries > 36 {
			t.Errorf("reconnect attempts in a minute = %d, want 12 to 36", v.Tries)
		}
		if _, err := w.Next(); err != nil {
			t.Error(err)
		}
		// The agent returns with the same instance ID, as after a broken connection.
		a.up()
		const wait = 5*time.Second + time.Millisecond
		time.Sleep(wait)
		if v := w.View(); v.Err != nil || v.Tries != 0 || v.Age() > wait {
			t.Errorf("View() %v after the agent returned: Err = %v, Tries = %d, age %v; want a view from since then, with no error and Tries = 0", wait, v.Err, v.Tries, v.Age())
		}
		synctest.Wait()
		expect(t, "OnChange calls", strings.Join(updates, ", "), "2 false, 2 true, 2 false")
	})
}

// A hung agent is treated as unreachable, even though its connections stay open.
func TestHungAgentIsTreatedAsUnreachable(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		a := newFakeAgent(t, "a")
		w := a.watch(nil)
		if err := w.Ready(t.Context()); err != nil {
			t.Fatal(err)
		}
		a.change(func() {
			a.intercept = func(_ http.ResponseWriter, r *http.Request) bool { <-r.Context().Done(); return true }
		})
		time.Sleep(45 * time.Second)
		if v := w.View(); names(w) != "a" || v.Err == nil || v.Age() < 40*time.Second {
			t.Errorf(`View() while the agent hangs: peers %q, age %v, error %v; want peer "a", an age of at least 40s and an error`, names(w), v.Age(), v.Err)
		}
		a.change(func() { a.intercept = nil; a.index++; a.peers = []string{"b"} })
		time.Sleep(20 * time.Second)
		if v := w.View(); names(w) != "b" || v.Err != nil {
			t.Errorf(`View() after the agent recovered: peers %q, error %v; want peer "b" and no error`, names(w), v.Err)
		}
	})
}

// The Watch accepts a restarted agent's list once it includes all previous peers, or after the
// settle time.
func TestWatchKeepsOldPeersWhileRestartedAgentRebuildsItsList(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		a := newFakeAgent(t, "a", "b", "c")
		least := 3
		w := a.watch(func(c *balance.Config) { c.OnChange = func(v balance.View) { least = min(least, len(v.Peers)) } })
		if err := w.Ready(t.Context()); err != nil {
			t.Fatal(err)
		}
		// The agent reports no peers, then some, then all of them plus a new one.
		a.restart("2", 1)
		time.Sleep(500 * time.Millisecond)
		if v := w.View(); names(w) != "a b c" || v.Err == nil || !strings.Contains(v.Err.Error(), "restarted") || v.Instance != "1" {
			t.Errorf(`View() while the restarted agent lists no peers: peers %q, error %v; want the previous peers "a b c" and an error that says "restarted"`, names(w), v.Err)
		}
		a.set("b", "c")
		time.Sleep(500 * time.Millisecond)
		expect(t, "restarted agent lists two of three peers", names(w), "a b c")
		a.set("a", "b", "c", "d")
		synctest.Wait()
		if v := w.View(); names(w) != "a b c d" || v.Err != nil || v.Instance != "2" {
			t.Errorf(`View() once the restarted agent lists all peers: peers %q, error %v; want peers "a b c d" from the new agent and no error`, names(w), v.Err)
		}
		synctest.Wait()
		if least != 3 {
			t.Errorf("the shortest peer list passed to OnChange had %d peers, want 3", least)
		}
		// From now on, removals take effect immediately.
		a.set("a", "d")
		synctest.Wait()
		expect(t, "two have gone", names(w), "a d")

		// A peer that left while the agent was down is removed only after the settle time.
		a.restart("3", 1, "a")
		time.Sleep(2 * time.Second)
		expect(t, "two seconds after a start", names(w), "a d")
		time.Sleep(3 * time.Second)
		expect(t, "five seconds after a start", names(w), "a")

		// The Watch ignores the agent's list until the agent has joined its cluster.
		a.change(func() { a.joined = "fail" })
		a.restart("4", 1)
		time.Sleep(time.Minute)
		if v := w.View(); names(w) != "a" || v.Err == nil || !strings.Contains(v.Err.Error(), "joined: fail") {
			t.Errorf(`View() before the restarted agent joined: peers %q, error %v; want the previous peer "a" and an error that says "joined: fail"`, names(w), v.Err)
		}
		a.change(func() { a.joined = "pass" })
		time.Sleep(2 * time.Second)
		if v := w.View(); names(w) != "" || v.Err != nil {
			t.Errorf("View() after the agent joined without instances: peers %q, error %v; want no peers and no error", names(w), v.Err)
		}
	})
}

// The agent restarts between two reads, so no request fails. The Watch must still discard the old
// index.
func TestWatchDiscardsIndexAfterAgentRestart(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		a := newFakeAgent(t, "a", "b")
		w := a.watch(func(c *balance.Config) { c.Settle = -1 })
		if err := w.Ready(t.Context()); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		// The connection closes after the current read. The next read reaches a new agent instance
		// that has the same index.
		var once sync.Once
		a.change(func() {
			a.intercept = func(w http.ResponseWriter, r *http.Request) bool {
				once.Do(func() {
					a.change(func() {
						a.instance = "2"
						a.peers = []string{"c"}
					})
				})
				return false
			}
			a.index++
		})
		a.mu.Lock()
		a.server.SetKeepAlivesEnabled(false)
		a.mu.Unlock()
		time.Sleep(time.Second)
		expect(t, "peers a second after the restart", names(w), "c")
	})
}

// With keep-alives disabled, the Watch still follows changes and does not poll in a busy loop.
func TestWatchDoesNotBusyPollWithoutKeepAlive(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		a := newFakeAgent(t, "a")
		a.server.SetKeepAlivesEnabled(false)
		w := a.watch(nil)
		time.Sleep(time.Minute)
		a.set("b")
		synctest.Wait()
		expect(t, "after a change", names(w), "b")
		if n := a.requestCount("status") + a.requestCount("read") + a.requestCount("wait"); n > 20 || w.View().Err != nil {
			t.Errorf("the Watch sent %d requests in a minute and has the error %v; want at most 20 requests and no error", n, w.View().Err)
		}
	})
}
