package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/testkit/memnet"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// world is a simulated network with peers p1, p2, … on it, each on a host of
// its own. It lives in a synctest bubble.
type world struct {
	t     *testing.T
	net   *memnet.Net
	peers map[string]*peer
}

type peer struct {
	*cluster.Cluster
	host *memnet.Host
	cfg  cluster.Config

	mu  sync.Mutex
	log []cluster.Event
}

func (p *peer) recordEvent(e cluster.Event) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.log = append(p.log, e)
}

func (p *peer) events() []cluster.Event {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.log)
}

// inWorld runs f in a synctest bubble and then lets memberlist's last probes end.
func inWorld(t *testing.T, f func(t *testing.T, w *world)) {
	testenv.Bubble(t, func(t *testing.T) {
		w := &world{t: t, net: memnet.New(slow.Seed(), memnet.Link{Latency: time.Millisecond}), peers: map[string]*peer{}}
		defer func() {
			for _, p := range w.peers {
				p.Close()
			}
			time.Sleep(2 * time.Minute)
		}()
		f(t, w)
	})
}

// lossInSearch returns share if slow.Searching reports true, and otherwise 0.
func lossInSearch(share float64) float64 {
	if slow.Searching() {
		return share
	}
	return 0
}

func ip(i int) string { return fmt.Sprintf("10.0.%d.%d", i/250, i%250+1) }

// start starts a peer called name at ip(i), after applying each edit to its config.
func (w *world) start(name string, i int, edit ...func(*cluster.Config)) *peer {
	w.t.Helper()
	host := w.net.Host(ip(i))
	host.Restart()
	p := &peer{host: host}
	p.cfg = cluster.Config{
		Name: name, Bind: host.Addr().String() + ":7946", Insecure: true, Network: host, Rand: w.net.Rand(), Version: "1.2.3",
		OnEvent: func(e cluster.Event, _ *cluster.View) { p.recordEvent(e) },
	}
	if os.Getenv("PEER_TEST_LOG") != "" {
		p.cfg.Logger = hclog.New(&hclog.LoggerOptions{Name: name, Level: hclog.Debug, Output: os.Stderr})
	}
	for _, f := range edit {
		f(&p.cfg)
	}
	c, err := cluster.Start(p.cfg)
	if err != nil {
		w.t.Fatal(err)
	}
	p.Cluster = c
	w.peers[name+"@"+host.Addr().String()] = p
	return p
}

func seeds(i ...int) func(*cluster.Config) {
	return func(c *cluster.Config) {
		for _, i := range i {
			c.Seeds = append(c.Seeds, ip(i))
		}
	}
}

// group starts n peers that join through the first, and waits until they all see each other.
func (w *world) group(n int, edit ...func(*cluster.Config)) []*peer {
	w.t.Helper()
	var ps []*peer
	for i := range n {
		ps = append(ps, w.start(fmt.Sprintf("p%02d", i), i, append(edit, seeds(0))...))
	}
	w.within(10*time.Second, "all members see each other", func() bool { return all(ps, func(p *peer) bool { return p.View().Count(cluster.Alive) == n }) })
	return ps
}

func all(ps []*peer, f func(*peer) bool) bool {
	return !slices.ContainsFunc(ps, func(p *peer) bool { return !f(p) })
}

// within waits for f to return true, and returns the time taken. It fails the test after d.
func (w *world) within(d time.Duration, what string, f func() bool) time.Duration {
	w.t.Helper()
	start := time.Now()
	for !f() {
		if time.Since(start) > d {
			for _, name := range slices.Sorted(maps.Keys(w.peers)) {
				if p := w.peers[name]; len(w.peers) <= 40 {
					w.t.Logf("%s sees %s", p.cfg.Name, formatView(p.View()))
				}
			}
			w.t.Fatalf("timed out after %v waiting until %s", d, what)
		}
		time.Sleep(time.Millisecond)
	}
	return time.Since(start)
}

// formatView formats a view on one line: "p00 alive, p01 failed/crashed".
func formatView(v *cluster.View) string {
	var out []string
	for _, m := range v.Members {
		s := m.Name + " " + string(m.State)
		if m.Cause != "" {
			s += "/" + string(m.Cause)
		}
		if m.Shadowed {
			s += " shadowed"
		}
		out = append(out, s)
	}
	return strings.Join(out, ", ")
}

func stateOf(p *peer, name string) string {
	var out []string
	for _, m := range p.View().Lookup(name) {
		s := string(m.State)
		if m.Cause != "" {
			s += "/" + string(m.Cause)
		}
		out = append(out, s)
	}
	return strings.Join(out, " ")
}

func TestJoiningMemberAndItsTagsAreSeenByAllMembers(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ps := w.group(8)
		start := time.Now()
		p := w.start("late", 20, seeds(0), func(c *cluster.Config) { c.Tags = map[string]string{"zone": "a"} })
		took := w.within(time.Second, "every member knows the new member", func() bool {
			return all(ps, func(o *peer) bool { return stateOf(o, "late") == "alive" }) && p.View().Count(cluster.Alive) == 9
		})
		t.Logf("join seen by all after %v", took)
		w.within(time.Second, "every member knows the new member's tags", func() bool {
			return all(ps, func(o *peer) bool { return o.View().Lookup("late")[0].Tags["zone"] == "a" })
		})
		_ = start
	})
}

func TestOnlyCrashedMemberIsDeclaredFailed(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ps := w.group(5)
		ps[4].host.Crash()
		took := w.within(20*time.Second, "every view shows the member as failed", func() bool {
			return all(ps[:4], func(o *peer) bool { return strings.HasPrefix(stateOf(o, "p04"), "failed") })
		})
		t.Logf("failed everywhere after %v", took)
		for _, o := range ps[:4] {
			for _, e := range o.events() {
				if e.Member.Name != "p04" && (e.Type == cluster.Fell || e.Type == cluster.Overdue) {
					t.Errorf("%s reported the healthy member %s as %s, want only p04 suspected or declared failed", o.cfg.Name, e.Member.Name, e.Type)
				}
			}
		}
	})
}

func TestLeavingMemberIsShownAsLeftNotFailed(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ps := w.group(5)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		go ps[4].Leave(ctx)
		took := w.within(50*time.Millisecond, "every view shows the member as left", func() bool {
			return all(ps[:4], func(o *peer) bool { return stateOf(o, "p04") == "left/left" })
		})
		t.Logf("left everywhere after %v", took)
		time.Sleep(3 * time.Second)
		ps[4].Close()
		time.Sleep(time.Minute)
		for _, o := range ps[:4] {
			if got := stateOf(o, "p04"); got != "left/left" {
				t.Errorf("%s sees p04 as %q a minute after it left, want \"left/left\" (state/cause)", o.cfg.Name, got)
			}
		}
	})
}

func TestHeartbeatAgeStaysWithinLimit(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ps := w.group(10)
		var worst time.Duration
		for range 120 {
			time.Sleep(time.Second)
			for _, p := range ps {
				worst = max(worst, p.Stats().HeartbeatMax)
			}
		}
		t.Logf("oldest heartbeat among ten in two minutes: %v", worst)
		if limit := ps[0].Stats().HeartbeatLimit; worst > limit {
			t.Errorf("age of the oldest heartbeat = %v, want less than %v", worst, limit)
		}
	})
}

func TestRestartReplacesOldInstance(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ps := w.group(5)
		old := ps[4].Self().Instance
		ps[4].host.Crash()
		ps[4].Close()
		again := w.start("p04", 4, seeds(0))
		took := w.within(400*time.Millisecond, "every view shows only the new instance", func() bool {
			return all(ps[:4], func(o *peer) bool {
				ms := o.View().Lookup("p04")
				return len(ms) == 1 && ms[0].Instance == again.Self().Instance && ms[0].Eligible()
			})
		})
		t.Logf("after %v", took)
		time.Sleep(time.Minute)
		for _, o := range append(ps[:4:4], again) {
			if ms := o.View().Lookup("p04"); len(ms) != 1 || ms[0].Instance == old || !ms[0].Eligible() {
				t.Errorf("a minute after the restart, %s sees %s, want only the new p04, and eligible", o.cfg.Name, formatView(o.View()))
			}
		}
	})
}

// A host without a data directory restarts with its clock set back. Its new instance looks older
// than the previous one, but still replaces it.
func TestRestartWithClockSetBackStillReplacesOldInstance(t *testing.T) {
	for _, down := range []time.Duration{0, time.Minute} {
		t.Run(down.String(), func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				ps := w.group(5)
				settle()
				old := ps[4]
				old.host.Crash()
				old.Close()
				time.Sleep(down)
				back := w.start("p04", 4, seeds(0), func(c *cluster.Config) {
					c.Now = func() time.Time { return time.Now().Add(-24 * time.Hour) }
				})
				took := w.within(500*time.Millisecond, "every view shows only the new instance", func() bool {
					return all(ps[:4], func(o *peer) bool {
						ms := o.View().Lookup("p04")
						return len(ms) == 1 && ms[0].State == cluster.Alive && ms[0].Instance == back.Self().Instance && ms[0].Eligible()
					})
				})
				t.Logf("its new start is seen by all after %v", took)
				time.Sleep(2 * time.Minute)
				if n := back.View().Count(cluster.Alive); n != 5 {
					t.Errorf("the restarted member sees %d members alive, want 5", n)
				}
				for _, o := range ps[:4] {
					if s := stateOf(o, "p04"); s != "alive" {
						t.Errorf("%s sees the restarted member as %s, want alive", o.cfg.Name, s)
					}
				}
			})
		})
	}
}

func TestMemberKeepsItsNameAtANewAddress(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ps := w.group(5)
		time.Sleep(time.Second) // let the watch streams open
		ps[4].host.Crash()
		ps[4].Close()
		again := w.start("p04", 30, seeds(0))
		took := w.within(500*time.Millisecond, "every view shows the member's new address", func() bool {
			return all(append(ps[:4:4], again), func(o *peer) bool {
				ms := o.View().Lookup("p04")
				return len(ms) == 1 && ms[0].Addr == again.Self().Addr && ms[0].Eligible()
			})
		})
		t.Logf("after %v", took)
	})
}

func TestNameConflictLeavesOnlyOriginalEligible(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ps := w.group(5)
		twin := w.start("p04", 30, seeds(0))
		everybody := append(ps[:5:5], twin)
		w.within(2*time.Second, "every view shows both instances in conflict", func() bool {
			return all(everybody, func(o *peer) bool { return stateOf(o, "p04") == "alive/conflict alive/conflict" })
		})
		for _, o := range everybody {
			ms := o.View().Lookup("p04")
			if !ms[0].Eligible() || ms[1].Eligible() || ms[0].Instance != ps[4].Self().Instance {
				t.Errorf("%s: Lookup(p04) = %+v, want the original member eligible and the duplicate ineligible", o.cfg.Name, ms)
			}
		}
		twin.Close()
		w.within(30*time.Second, "the conflict ends", func() bool {
			return all(ps, func(o *peer) bool { return stateOf(o, "p04") == "alive" })
		})
	})
}

func TestMemberJoinsSeedThatStartsLate(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		p := w.start("p1", 1, seeds(0))
		time.Sleep(40 * time.Second)
		st := p.Stats()
		if st.Joined || st.Seeds[0].Err == nil {
			t.Fatalf("while the seed is down: Joined = %v, seed error = %v, want false and an error", st.Joined, st.Seeds[0].Err)
		}
		q := w.start("p0", 0)
		// Allow 2 s for a dial that started too early, and 2.5 s until the retry.
		w.within(5*time.Second, "the cluster converges", func() bool {
			return p.View().Count(cluster.Alive) == 2 && q.View().Count(cluster.Alive) == 2
		})
	})
}

func TestForgetRemovesFailedMemberButRejectsLiveOrUnknownOne(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ps := w.group(3)
		if err := ps[0].Forget("nobody"); err != cluster.ErrUnknown {
			t.Errorf("Forget(unknown name) = %v, want ErrUnknown", err)
		}
		if err := ps[0].Forget("p01"); err != cluster.ErrLiving {
			t.Errorf("Forget(live member) = %v, want ErrLiving", err)
		}
		ps[2].host.Crash()
		w.within(20*time.Second, "the member is declared failed", func() bool { return strings.HasPrefix(stateOf(ps[0], "p02"), "failed") })
		if err := ps[0].Forget("p02"); err != nil {
			t.Errorf("Forget(failed member) = %v, want nil", err)
		}
		if s := stateOf(ps[0], "p02"); s != "" {
			t.Errorf("the forgotten member is shown as %q, want it absent", s)
		}
	})
}

func TestEventsAreInOrder(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ps := w.group(8)
		ps[7].host.Crash()
		time.Sleep(30 * time.Second)
		for i, e := range ps[0].events() {
			if first := ps[0].events()[0].Seq; e.Seq != first+uint64(i) {
				t.Fatalf("event %d has Seq %d and the first event has Seq %d, want consecutive numbers", i+1, e.Seq, first)
			}
		}
		last := ps[0].events()[len(ps[0].events())-1].Seq
		if got := ps[0].View().Index; got != last {
			t.Errorf("View.Index = %d, want %d, the last event's sequence number", got, last)
		}
		before := ps[7].View().Index
		ps[7].Close()
		if got := w.start("p07", 7, seeds(0)).View().Index; got <= before {
			t.Errorf("View.Index after a restart = %d, want more than the previous %d", got, before)
		}
	})
}

func TestCallsAfterLeaveOrCloseReturnErrClosed(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		p := w.group(2)[0]
		if err := p.Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		if o := p.Join(t.Context(), []string{ip(3)}); !errors.Is(o[0].Err, cluster.ErrClosed) {
			t.Errorf("Join after Leave = %v, want ErrClosed", o[0].Err)
		}
		if o := p.Join(t.Context(), []string{ip(1)}); !errors.Is(o[0].Err, cluster.ErrClosed) {
			t.Errorf("Join(live member) after Leave = %v, want ErrClosed", o[0].Err)
		}
		p.Close()
		_, call := p.Call("x", "", nil)
		for i, err := range []error{call, p.SetTags(nil), p.SetServices(nil), p.SetDraining(true, ""), p.Forget("p01"), p.Changed(t.Context(), p.View().Index)} {
			if !errors.Is(err, cluster.ErrClosed) {
				t.Errorf("call %d after Close returned %v, want ErrClosed", i, err)
			}
		}
	})
}

func TestValidateReportsAllErrors(t *testing.T) {
	err := cluster.Config{
		Name: "a#b", Tags: map[string]string{"a b": ""}, Services: []cluster.Service{{Name: "web", Weight: -1}},
		DrainReason: strings.Repeat("x", 201), Seeds: []string{"a:b:c"}, ForgetAfter: -1,
	}.Validate()
	for _, want := range []string{"a#b", `"a b"`, "weight -1", "reason", "a:b:c", "Config.ForgetAfter"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Validate() = %v, want it to mention %q", err, want)
		}
	}
}

// A suspect member may be dead, so Join must contact it instead of assuming success.
func TestJoinFailsIfSeedIsAPoweredOffSuspectMember(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ps := w.group(3)
		settle()
		ps[1].host.PowerOff()
		w.within(3*time.Second, "p01 is suspect", func() bool { return ps[0].View().Count(cluster.Suspect) == 1 })
		if o := ps[0].Join(t.Context(), []string{ip(1)}); o[0].Err == nil {
			t.Error("Join(powered-off suspect) succeeded, want an error")
		}
	})
}

func TestLeaveDuringCloseDoesNotPanic(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ps := w.group(3)
		settle()
		w.net.Host(ip(50)).PowerOff()
		go ps[1].Join(t.Context(), []string{ip(50)}) // Leave waits for this exchange
		time.Sleep(10 * time.Millisecond)
		panicked := make(chan any, 1)
		go func() {
			defer func() { panicked <- recover() }()
			_ = ps[1].Leave(t.Context())
		}()
		time.Sleep(12 * time.Millisecond)
		ps[1].Close()
		if p := <-panicked; p != nil {
			t.Errorf("Leave during Close panicked: %v", p)
		}
	})
}
