package balance_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/balance"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/selector"
)

func expect(t testing.TB, when, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %q, want %q", when, got, want)
	}
}

// A removed peer leaves the subset immediately, even if finding its replacement takes time.
func TestRemovedPeerLeavesSubsetImmediately(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		a := newFakeAgent(t, "a", "b", "c", "d")
		w := a.watch(func(c *balance.Config) { c.Subset = 2 })
		if err := w.Ready(t.Context()); err != nil {
			t.Fatal(err)
		}
		used := w.View().Peers
		if len(used) != 2 {
			t.Fatalf("subset = %q, want 2 peers", names(w))
		}
		a.change(func() {
			a.peers = slices.DeleteFunc(a.peers, func(p string) bool { return p == used[0].Name })
			a.index++
			a.intercept = func(_ http.ResponseWriter, r *http.Request) bool {
				if r.URL.Path == "/v1/members" {
					time.Sleep(time.Second)
				}
				return false
			}
		})
		time.Sleep(time.Second / 2)
		expect(t, "subset right after the removal", names(w), used[1].Name)
		time.Sleep(time.Second)
		if got := w.View().Peers; len(got) != 2 {
			t.Errorf("subset after the replacement = %q, want 2 peers", names(w))
		}
	})
}

// A Watch sees changes immediately, and makes one blocking read every 30 seconds when idle.
func TestWatchFollowsChangesWithBlockingReads(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		a := newFakeAgent(t, "a", "b", "c!")
		var updates []string
		w := a.watch(func(c *balance.Config) {
			c.OnChange = func(v balance.View) { updates = append(updates, fmt.Sprint(len(v.Peers), v.Err)) }
		})
		if _, err := w.Next(); !errors.Is(err, selector.ErrNoPeers) {
			t.Errorf("Next before the first view = %v, want ErrNoPeers", err)
		}
		if err := w.Ready(t.Context()); err != nil {
			t.Fatal(err)
		}
		expect(t, "at first", names(w), "a b")
		if v := w.View(); v.Known != 3 || v.Index != 7 || v.Instance != "1" || v.Err != nil || v.Age() != 0 {
			t.Errorf("View() = %+v, want a fresh view of 3 known instances at index 7", v)
		}
		turns := map[string]int{}
		for range 10 {
			p, err := w.Next()
			if err != nil || p.HostPort() != "10.1.0.1:80" || p.MemberTags["zone"] != "z-"+p.Name {
				t.Fatalf("Next = %+v, %v; want a peer at 10.1.0.1:80 with its zone tag", p, err)
			}
			turns[p.Name]++
		}
		if turns["a"] != 5 || turns["b"] != 5 {
			t.Errorf(`selections per peer = %v, want 5 each for "a" and "b"`, turns)
		}
		a.set("b", "c")
		synctest.Wait()
		expect(t, "after a change", names(w), "b c")
		time.Sleep(10 * time.Minute)
		synctest.Wait()
		if v := w.View(); v.Err != nil || v.Age() > 30*time.Second {
			t.Errorf("after ten idle minutes: view age %v, error %v; want at most 30s and nil", v.Age(), v.Err)
		}
		if got := a.requestCount("wait"); got < 20 || got > 25 {
			t.Errorf("%d blocking reads in ten quiet minutes, want one each 30 s", got)
		}
		synctest.Wait()
		expect(t, "OnChange calls", strings.Join(updates, ", "), "2 <nil>, 2 <nil>")
	})
}

// Picks fail while no instance is eligible, and NextWait returns as soon as one is.
func TestPeerSelectionFailsUntilAnInstanceIsEligible(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		a := newFakeAgent(t, "a")
		w := a.watch(nil)
		if err := w.Ready(t.Context()); err != nil {
			t.Fatal(err)
		}
		for _, peers := range [][]string{{}, {"a!", "b!"}} {
			a.set(peers...)
			synctest.Wait()
			_, err := w.Next()
			var none *balance.NoPeersError
			if !errors.As(err, &none) || !errors.Is(err, selector.ErrNoPeers) || none.Known != len(peers) || none.Agent != nil {
				t.Errorf("Next with the instances %q = %v, want a *NoPeersError that counts them", peers, err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			if _, err := w.NextWait(ctx); !errors.Is(err, context.DeadlineExceeded) || !errors.Is(err, selector.ErrNoPeers) {
				t.Errorf("NextWait = %v, want both DeadlineExceeded and ErrNoPeers", err)
			}
			cancel()
			back := time.Now().Add(time.Hour)
			time.AfterFunc(time.Hour, func() { a.set("b") })
			p, err := w.NextWait(t.Context())
			if err != nil || p.Name != "b" || time.Since(back) != 0 {
				t.Errorf(`NextWait returned peer %s and error %v, %v after peer "b" appeared; want peer "b" immediately`, p.Name, err, time.Since(back))
			}
		}
	})
}

// After a truncated or unrelated response, the Watch keeps its last view and reports an error.
func TestWatchKeepsViewAfterInvalidResponse(t *testing.T) {
	whole := `{"name":"web","index":9,"instances":[{"node":"x","addr":"10.0.0.1","port":80,"eligible":true}]}`
	for name, badHandler := range map[string]http.HandlerFunc{
		"cut off in the middle": func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Length", fmt.Sprint(len(whole)))
			io.WriteString(w, whole[:len(whole)/2])
			w.(http.Flusher).Flush()
			panic(http.ErrAbortHandler)
		},
		"cut off, in chunks": func(w http.ResponseWriter, r *http.Request) {
			io.WriteString(w, whole[:len(whole)-3])
			w.(http.Flusher).Flush()
			panic(http.ErrAbortHandler)
		},
		"half a document":       func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, whole[:len(whole)-3]) },
		"an empty document":     func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, `{}`) },
		"nothing":               func(w http.ResponseWriter, r *http.Request) {},
		"another service":       func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, `{"name":"db"}`) },
		"a page":                func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, `<html>`) },
		"an error":              func(w http.ResponseWriter, r *http.Request) { http.Error(w, "oops", 500) },
		"not found, by another": func(w http.ResponseWriter, r *http.Request) { http.NotFound(w, r) },
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Bubble(t, func(t *testing.T) {
				a := newFakeAgent(t, "a", "b")
				w := a.watch(nil)
				if err := w.Ready(t.Context()); err != nil {
					t.Fatal(err)
				}
				a.change(func() {
					a.index++
					a.intercept = func(w http.ResponseWriter, r *http.Request) bool {
						if r.URL.Path == "/v1/status" {
							return false
						}
						badHandler(w, r)
						return true
					}
				})
				a.down()
				a.up()
				time.Sleep(10 * time.Second)
				if v := w.View(); names(w) != "a b" || v.Err == nil {
					t.Errorf(`View() after an invalid response: peers %q, error %v; want the previous peers "a b" and an error`, names(w), v.Err)
				}
				a.change(func() { a.intercept = nil; a.peers = []string{"b"} })
				time.Sleep(6 * time.Second)
				if v := w.View(); names(w) != "b" || v.Err != nil {
					t.Errorf(`View() after the agent recovered: peers %q, error %v; want peer "b" and no error`, names(w), v.Err)
				}
			})
		})
	}
}

// If the agent rejects blocking reads or responds without blocking, the Watch polls at a limited
// rate.
func TestWatchPollsSlowlyIfReadsCannotBlock(t *testing.T) {
	for name, badHandler := range map[string]func(http.ResponseWriter, *http.Request) bool{
		"no room": func(w http.ResponseWriter, r *http.Request) bool {
			if !r.URL.Query().Has("wait") {
				return false
			}
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(503)
			fmt.Fprintf(w, `{"type":"urn:peer:error:%s","status":503}`, api.KindTooManyStreams)
			return true
		},
		"no wait": func(w http.ResponseWriter, r *http.Request) bool {
			r.URL.RawQuery = ""
			return false
		},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Bubble(t, func(t *testing.T) {
				a := newFakeAgent(t, "a")
				a.intercept = badHandler
				w := a.watch(nil)
				time.Sleep(time.Minute)
				a.set("b")
				time.Sleep(5 * time.Second)
				expect(t, "five seconds after a change", names(w), "b")
				if n := a.requestCount("status") + a.requestCount("read") + a.requestCount("wait"); n > 120 || w.View().Err != nil {
					t.Errorf("the Watch sent %d requests in a minute and has the error %v; want at most 120 requests and no error", n, w.View().Err)
				}
			})
		})
	}
}

// The tag, zone and policy settings apply to the instances that the agent reports.
func TestWatchAppliesTagsZoneAndPolicy(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		a := newFakeAgent(t, "a", "b", "c")
		turns := func(edit func(*balance.Config)) string {
			t.Helper()
			w := a.watch(edit)
			if err := w.Ready(t.Context()); err != nil {
				t.Fatal(err)
			}
			got := map[string]int{}
			for range 6 {
				p, err := w.NextFor("key")
				if err != nil {
					return err.Error()
				}
				got[p.Name]++
			}
			return fmt.Sprint(got)
		}
		expect(t, "round robin", turns(nil), "map[a:2 b:2 c:2]")
		expect(t, "a tag that all have", turns(func(c *balance.Config) { c.Tags = []string{"v1"} }), "map[a:2 b:2 c:2]")
		expect(t, "a member's tag", turns(func(c *balance.Config) { c.MemberTags = map[string]string{"zone": "z-b"} }), "map[b:6]")
		if got := turns(func(c *balance.Config) { c.Tags = []string{"v1", "v2"} }); !strings.Contains(got, "3 known, none of them eligible") {
			t.Errorf("picks with an unmatched tag = %s, want an error that none is eligible", got)
		}
		if got := turns(func(c *balance.Config) { c.Policy = selector.ByKey }); !strings.Contains(got, ":6]") {
			t.Errorf("selections for one key = %s, want the same peer all 6 times", got)
		}
		expect(t, "by zone", turns(func(c *balance.Config) {
			c.ZoneTag = "zone"
			c.Home = "z-c"
		}), "map[c:6]")
		expect(t, "tuned", turns(func(c *balance.Config) {
			c.Tune = func(s *selector.Config[*balance.Peer]) {
				s.Self = "a"
				s.SelfRule = selector.SelfNever
			}
		}), "map[b:3 c:3]")
	})
}

func TestStartRejectsInvalidConfig(t *testing.T) {
	for want, cfg := range map[string]balance.Config{
		"tags without a service": {Tags: []string{"x"}},
		"home without zones":     {Home: "x"},
		"wait 1ms":               {Wait: time.Millisecond},
		"policy 99":              {Policy: 99},
		"policy Owner":           {Policy: balance.Owner, Service: "web", Subset: 2},
		"parse agent address":    {Agent: "ftp://x"},
	} {
		if w, err := balance.Start(cfg); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Start = %v, want an error with %q", err, want)
			if w != nil {
				w.Close()
			}
		}
	}
	_, err := balance.Start(balance.Config{Tags: []string{"x"}, Home: "x", Wait: 1})
	if err == nil || strings.Count(err.Error(), "\n") != 2 {
		t.Errorf("Start = %v, want all 3 errors", err)
	}
}

func TestStartWarnsThatAgentOptionIsIgnoredIfClientIsSet(t *testing.T) {
	missing := "127.0.0.1:" + testenv.FreePort()
	client, err := api.NewClient(missing)
	if err != nil {
		t.Fatal(err)
	}
	for want, cfg := range map[string]balance.Config{
		"":                           {Client: client, ZoneTag: "zone"},
		"Config.Agent has no effect": {Client: client, Agent: missing},
	} {
		got := testenv.DefaultLog(func() {
			w, err := balance.Start(cfg)
			if err != nil {
				t.Fatal(err)
			}
			w.Close()
		})
		if !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("logged %q, want %q", got, want)
		}
	}
}

// Close interrupts the current read, and unblocks callers that are waiting for the first view.
func TestCloseInterruptsReadAndUnblocksWaiters(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		a := newFakeAgent(t, "a")
		w := a.watch(nil)
		if err := w.Ready(t.Context()); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		w.Close()
		w.Close()
		if d := time.Since(began); d != 0 {
			t.Errorf("Close took %v, want no delay", d)
		}
		if p, err := w.Next(); err != nil || p.Name != "a" {
			t.Errorf(`Next after Close = %v, %v; want peer "a" from the last view`, p, err)
		}
		a.down()
		w = a.watch(nil)
		go func() { time.Sleep(time.Second); w.Close() }()
		var none *balance.NoPeersError
		if err := w.Ready(t.Context()); !errors.Is(err, balance.ErrClosed) || !errors.As(err, &none) || none.Age >= 0 || none.Agent == nil {
			t.Errorf("Ready when closed before the first view = %v, want ErrClosed and a *NoPeersError", err)
		}
	})
}

// Goroutines pick while the view changes. Every pick succeeds, and no goroutine sees a partly
// updated view.
func TestConcurrentReadersNeverSeeAPartlyUpdatedPeerList(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		a := newFakeAgent(t, "x0", "y0")
		w := a.watch(nil)
		if err := w.Ready(t.Context()); err != nil {
			t.Fatal(err)
		}
		var picking sync.WaitGroup
		stop := make(chan struct{})
		for range 4 {
			picking.Go(func() {
				for {
					select {
					case <-stop:
						return
					default:
					}
					if _, err := w.Next(); err != nil {
						t.Error(err)
						return
					}
					turn, err := w.Take(selector.Want{})
					if err != nil {
						t.Error(err)
						return
					}
					turn.Done(nil, time.Millisecond)
					v := w.View()
					if len(v.Peers) != 2 || v.Peers[0].Name[1:] != v.Peers[1].Name[1:] {
						t.Errorf("View().Peers = %v, want 2 peers from the same update", v.Peers)
						return
					}
					w.Report(v.Peers[0], errors.New("refused"), 0)
					if len(slices.Collect(w.All())) != 2 {
						t.Error("All() did not yield exactly 2 peers")
						return
					}
					time.Sleep(time.Millisecond)
				}
			})
		}
		for i := range 200 {
			a.set(fmt.Sprintf("x%d", i), fmt.Sprintf("y%d", i))
			time.Sleep(3 * time.Millisecond)
		}
		close(stop)
		picking.Wait()
		expect(t, "in the end", names(w), "x199 y199")
	})
}

func TestCloseEndsNextWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFakeAgent(t).watch(nil)
		time.AfterFunc(time.Second, w.Close)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := w.NextWait(ctx); !errors.Is(err, balance.ErrClosed) {
			t.Errorf("NextWait = %v, want ErrClosed", err)
		}
	})
}
