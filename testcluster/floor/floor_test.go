package floor

import (
	"cmp"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/slow"
)

// lan is the default one-way latency of a link.
const lan = time.Millisecond

// environment describes network conditions that last for a whole run.
type environment struct {
	name       string
	dropUDP    func(from, to int) bool // from and to are machine indexes
	rejectUDP  bool                    // sending a datagram fails with EPERM
	reject     bool                    // a partition resets streams, and a dial to a dead host fails with EHOSTUNREACH
	proxy      bool                    // streams go through a TCP proxy; see machine.forward
	nat        bool                    // each member advertises a mapped port, and sends from a third one
	brokenPair bool                    // nothing passes between subject and bystander
	mtu        int                     // longer datagrams are lost
	latency    time.Duration
}

// separates reports whether nothing passes between the machines i and j.
func (e environment) separates(i, j int) bool {
	return e.brokenPair && min(i, j) == bystander && max(i, j) == subject
}

func (e environment) delay() time.Duration { return cmp.Or(e.latency, lan) }

// lacksUDP reports whether machine i has no working UDP round trip to any other machine.
func (e environment) lacksUDP(i int) bool {
	for j := range size {
		if j == i || e.rejectUDP {
			continue
		}
		dropped := e.dropUDP != nil && (e.dropUDP(i, j) || e.dropUDP(j, i))
		if !dropped {
			return false
		}
	}
	return true
}

func everywhere(int, int) bool { return true }

var environments = []environment{
	{name: "plain"},
	{name: "no UDP", dropUDP: everywhere},
	{name: "no UDP at it", dropUDP: func(from, to int) bool { return from == subject || to == subject }},
	{name: "no UDP at another", dropUDP: func(from, to int) bool { return from == bystander || to == bystander }},
	{name: "no UDP to it", dropUDP: func(_, to int) bool { return to == subject }},
	{name: "no UDP from it", dropUDP: func(from, _ int) bool { return from == subject }},
	{name: "UDP rejected", rejectUDP: true},
	{name: "one pair cannot talk", brokenPair: true},
	{name: "rejecting router", reject: true},
	{name: "proxy", proxy: true},
	{name: "proxy, no UDP", proxy: true, dropUDP: everywhere},
	{name: "NAT", nat: true},
	{name: "MTU 576", mtu: 576 - 28}, // minus the IP and UDP headers
	{name: "300 ms", latency: 300 * time.Millisecond},
}

// scenario is a fault or a change, with the conclusions that the members must reach.
type scenario struct {
	name     string
	run      func(*world)
	bounds   []bound
	peerOnly bool // memberlist has no equivalent feature
}

// bound is the time limit for a conclusion: the duration of timers plus a number of one-way trips.
type bound struct {
	conclusion string
	timers     time.Duration
	trips      int
}

func (b bound) in(e environment) time.Duration { return b.timers + time.Duration(b.trips)*e.delay() }

// A silent member leaves rotation within the 2 s that the manual promises. It is declared failed
// after two rounds of memberlist probes plus the suspicion timeout. An announced change spreads
// without waiting for any timer.
var (
	silent = bound{"out", 2 * time.Second, 10}
	failed = bound{"failed", 20 * time.Second, 10}
	known  = bound{"known", 0, 10}
)

var scenarios = []scenario{
	{name: "kill -9", run: kill, bounds: []bound{{"out", 0, 20}, {"failed", 0, 20}}},
	{name: "power loss", run: powerLoss, bounds: []bound{silent, failed}},
	{name: "pause", run: pause, bounds: []bound{silent, {"back", 2 * time.Second, 10}}},
	{name: "partition", run: partition, bounds: []bound{{"out", 5 * time.Second, 10}, {"back", 5 * time.Second, 10}}},
	{name: "short partition", run: shortPartition, bounds: []bound{{"back", 5 * time.Second, 10}}},
	{name: "leave", run: leave, bounds: []bound{{"left", 0, 10}}},
	{name: "new address", run: restart, bounds: []bound{{"moved", 2 * time.Second, 20}}},
	{name: "join", run: join, bounds: []bound{{"known", time.Second, 20}}},
	{name: "tags", run: announce(tags, "blue"), bounds: []bound{known}},
	{name: "services, 600 B", run: announce(services, noise(600)), bounds: []bound{known}, peerOnly: true},
	{name: "services, 10 kB", run: announce(services, noise(10_000)), bounds: []bound{{"known", time.Second, 20}}, peerOnly: true},
	{name: "health, 10 services", run: changeHealth, bounds: []bound{known}, peerOnly: true},
	{name: "drain", run: announce(drain, "reboot"), bounds: []bound{known}},
	{name: "event", run: announce(event, "v2"), bounds: []bound{known}},
	{name: "message", run: announce(message, "hello"), bounds: []bound{known}},
	{name: "load", run: announce(load, "0.5"), bounds: []bound{{"known", 15 * time.Second, 10}}, peerOnly: true},
	{name: "warning", run: diagnose, peerOnly: true},
}

// boundsIn returns the time limits for s in env. They are relaxed only where the network defeats a
// fast path.
func (s scenario) boundsIn(env environment) []bound {
	switch {
	case env.proxy && s.name == "kill -9": // no dial is refused, so a crash looks like silence
		return []bound{silent, failed}
	case env.mtu > 0 && s.name == "services, 600 B": // the datagram is lost, and repair follows
		return []bound{{"known", 2 * time.Second, 10}}
	}
	return s.bounds
}

// handicapIn returns how far peer is allowed to lag behind memberlist. It is zero except in one
// case: a member that receives no datagrams cannot tell whether its own datagrams arrive, so Tell
// waits for a TCP handshake.
func (s scenario) handicapIn(env environment) time.Duration {
	if env.name == "no UDP to it" && s.name == "message" {
		return 2 * env.delay()
	}
	return 0
}

// TestChangesReachMembersInEveryNetworkEnvironment runs, in each environment, the scenarios that do not depend on memberlist's
// probe order: changes that a member sends directly, and blocked UDP, which heartbeats detect.
// Faults that are detected by a timeout are covered by seeded scenarios in cluster/internal/core.
func TestChangesReachMembersInEveryNetworkEnvironment(t *testing.T) {
	slow.Test(t)
	direct := []string{"leave", "tags", "health, 10 services", "message", "warning"}
	for _, env := range environments {
		for _, s := range scenarios {
			crashIsRefused := s.name == "kill -9" && !env.proxy
			if !crashIsRefused && !slices.Contains(direct, s.name) {
				continue
			}
			t.Run(env.name+"/"+s.name, func(t *testing.T) {
				c := cell{peer: runs{runScenario(t, env, s, false, 0)}}
				for _, fault := range c.faults(env, s) {
					t.Error(fault)
				}
			})
		}
	}
}

func TestFloorPeerIsNoWorseThanBareMemberlist(t *testing.T) {
	slow.Search(t)
	defer debug.SetGCPercent(debug.SetGCPercent(400)) // the heap is small
	results := map[string]cell{}
	for _, env := range environments {
		t.Run(env.name, func(t *testing.T) {
			if env.name != "no UDP" { // that environment runs the most goroutines
				slow.WithoutRace(t)
			}
			for _, s := range scenarios {
				t.Run(s.name, func(t *testing.T) {
					key := env.name + "/" + s.name
					c := runCell(t, env, s)
					results[key] = c
					for _, fault := range c.faults(env, s) {
						t.Error(fault)
					}
				})
			}
		})
	}
	if testing.Verbose() {
		fmt.Print(table(environments, results))
	}
}

// cell has the runs of one scenario in one environment.
type cell struct{ peer, bare runs }

type runs []outcome

// median returns the median time to reach a conclusion, or false if no run measured it.
func (r runs) median(conclusion string) (time.Duration, bool) {
	var times []time.Duration
	for _, o := range r {
		if d, ok := o.times[conclusion]; ok {
			times = append(times, d)
		}
	}
	if len(times) == 0 {
		return 0, false
	}
	slices.Sort(times)
	return times[len(times)/2], true
}

// runsPerCell is the number of runs behind each median. memberlist wins a single run by luck now
// and then.
const runsPerCell = 9

// runCell runs s the same number of times with peer and with bare memberlist.
func runCell(t *testing.T, env environment, s scenario) (c cell) {
	for run := range runsPerCell {
		c.peer = append(c.peer, runScenario(t, env, s, false, run))
		if !s.peerOnly {
			c.bare = append(c.bare, runScenario(t, env, s, true, run))
		}
	}
	return c
}

// later lists the conclusions that peer reaches later than memberlist.
func (c cell) later(env environment, s scenario) (out []string) {
	for _, b := range s.bounds {
		ours, _ := c.peer.median(b.conclusion)
		if theirs, ok := c.bare.median(b.conclusion); ok && ours > theirs+s.handicapIn(env) {
			out = append(out, fmt.Sprintf("%s: after %s, memberlist after %s (medians of %d)", b.conclusion, short(ours), short(theirs), len(c.peer)))
		}
	}
	return out
}

// faults lists the errors in peer's first failing run, and the conclusions that memberlist reaches
// sooner.
func (c cell) faults(env environment, s scenario) (out []string) {
	for _, o := range c.peer {
		out = slices.Clone(o.wrong)
		for _, b := range s.boundsIn(env) {
			if d := o.times[b.conclusion]; d > b.in(env) {
				out = append(out, fmt.Sprintf("%s: after %s, want at most %v", b.conclusion, short(d), b.in(env)))
			}
		}
		if len(out) > 0 {
			break
		}
	}
	return append(out, c.later(env, s)...)
}

// table returns the times in Markdown, as "peer / memberlist".
func table(envs []environment, results map[string]cell) string {
	var out strings.Builder
	out.WriteString("| |")
	for _, env := range envs {
		fmt.Fprintf(&out, " %s |", env.name)
	}
	out.WriteString("\n|" + strings.Repeat("---|", len(envs)+1) + "\n")
	for _, s := range scenarios {
		for _, b := range s.bounds {
			label := s.name
			if len(s.bounds) > 1 {
				label += ": " + b.conclusion
			}
			fmt.Fprintf(&out, "| %s |", label)
			for _, env := range envs {
				c := results[env.name+"/"+s.name]
				if d, ok := c.peer.median(b.conclusion); ok {
					out.WriteString(" " + short(d))
				}
				if d, ok := c.bare.median(b.conclusion); ok {
					out.WriteString(" / " + short(d))
				}
				out.WriteString(" |")
			}
			out.WriteString("\n")
		}
	}
	return out.String()
}

// short returns d in seconds, with about two digits.
func short(d time.Duration) string {
	if d == never {
		return ">" + short(conclusionTimeout)
	}
	return fmt.Sprintf("%.2g", d.Seconds())
}
