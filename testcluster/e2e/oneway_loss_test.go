package e2e

import (
	"cmp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/testcluster"
)

// fault is a partial network failure that lasts for minutes, as in the experiments of the Rapid
// paper (Suresh et al., USENIX ATC 2018, section 7).

type fault struct {
	name         string
	begin        func(w *World, faulty, rest []*Node)
	pulse        time.Duration // the fault is on and off for this long in alternation; 0 means permanent
	wantWarnings []string      // the faulty member must report one of these warning codes
}

// selfWarnings lists the warning codes with which a member reports its own network trouble.
var selfWarnings = []string{"packets_lost", "not_heard", "cut_off", "out_of_rotation"}

var oneWayFaults = []fault{
	{"egress loses 80%", func(w *World, faulty, rest []*Node) { w.Lose(faulty, rest, .8) }, 0, selfWarnings},
	{"ingress loses 80%", func(w *World, faulty, rest []*Node) { w.Lose(rest, faulty, .8) }, 0, selfWarnings},
	{"ingress cut by turns", func(w *World, faulty, rest []*Node) { w.CutOneWay(rest, faulty) }, 20 * time.Second, nil},
	{"deaf for good", func(w *World, faulty, rest []*Node) { w.CutOneWay(rest, faulty) }, 0, selfWarnings},
	{"mute for good", func(w *World, faulty, rest []*Node) { w.CutOneWay(faulty, rest) }, 0, selfWarnings},
}

// A member with one-way packet loss leaves rotation once and, when it has been healthy for long
// enough, returns once. No healthy member is suspected because of it.
func TestHalfBrokenMemberLeavesRotationAndReturnsOnce(t *testing.T) {
	slow.Simulation(t)
	defer t.Parallel() // the real-time subtests run in parallel with other tests
	for _, f := range oneWayFaults {
		t.Run(f.name, func(t *testing.T) {
			if strings.Contains(f.name, "loses") {
				slow.Search(t)
			}
			runInWorlds(t, func(w *World) {
				if w.Name != "virtual" && !long() {
					f.run(w, 8, 45*time.Second, 5)
					return
				}
				f.run(w, 16, 4*time.Minute, 7)
			}, networkWorlds)
		})
	}
	if !long() {
		return
	}
	for _, f := range oneWayFaults {
		t.Run(f.name+", three of 32", func(t *testing.T) {
			runInWorlds(t, func(w *World) { f.run(w, 32, 4*time.Minute, 3, 11, 24) }, networkWorlds)
		})
	}
}

// A rack loses all inbound traffic, twice. Its three hosts still hear one another and declare the
// rest dead. The rest receive those verdicts and must ignore them.
func TestFailureReportsFromARackWithInboundLossAreIgnored(t *testing.T) {
	slow.Simulation(t)
	runInWorlds(t, func(w *World) {
		nodes := w.StartMany(16)
		w.Whole(nodes, 10*time.Second)
		rack := nodes[13:]
		rest := nodes[:13]
		start := time.Now()
		for range 2 {
			w.Sleep(25 * time.Second)
			w.CutOneWay(rest, rack)
			w.Sleep(40 * time.Second)
			w.Whole(rest, 0)
			if s := w.Status(rack[0]); s.Verdict.OK {
				w.Errorf("the status of a member with inbound loss is OK (%q), want a problem reported", s.Verdict.Text)
			}
			w.Heal()
			w.Whole(nodes, time.Minute)
		}
		w.Unharmed(start, rack...)
	}, withNamespacesIfLong(virtual))
}

// maxStateChanges is how often one observer may see a half-broken member change state in four
// minutes: the member leaves rotation, returns briefly, and then stays out.
const maxStateChanges = 3

// diagnosisLimit is how long a member may take to detect that it is losing 80% of its inbound
// packets. The core's rapid-ingress scenarios assert the same limit.
const diagnosisLimit = 2 * time.Minute

// run starts n members, and applies the fault to the members at the indexes in which.
func (f fault) run(w *World, n int, during time.Duration, which ...int) {
	nodes := w.StartMany(n)
	w.Whole(nodes, 10*time.Second)
	w.Sleep(5 * time.Second)
	var faulty []*Node
	for _, i := range which {
		faulty = append(faulty, nodes[i])
	}
	start := time.Now()
	for time.Since(start) < during {
		for _, n := range faulty {
			f.begin(w, []*Node{n}, testcluster.Without(nodes, n))
		}
		left := func() time.Duration { return during - time.Since(start) }
		w.Sleep(min(cmp.Or(f.pulse, during), left()))
		if left() > 0 {
			w.Heal()
			w.Sleep(min(f.pulse, left()))
		}
	}

	settled := start // count the faulty members' changes from this time
	if 3*len(faulty) >= n {
		// This many faulty members look like a partition, which is not damped. Each faulty member
		// therefore keeps returning to rotation until it has measured its own packet loss. Early
		// on, the faulty members can also briefly outvote a healthy member.
		settled = start.Add(diagnosisLimit)
		start = start.Add(20 * time.Second)
		for _, o := range nodes {
			if c := w.Status(o).Cluster; !isOneOf(o.Name, faulty) && c.Alive != n-len(faulty) {
				w.Errorf("%s has %d members in rotation, want the %d healthy ones", o.Name, c.Alive, n-len(faulty))
			}
		}
	}
	states := map[string]bool{"suspect": true, "failed": true, "alive": true, "left": true}
	about := map[string][]string{} // the events for each observer and subject
	healthy := 0
	for _, s := range w.Events(start, func(s testcluster.Seen) bool { return s.Event.Member != nil && states[string(s.Event.Type)] }) {
		switch {
		case isOneOf(s.By, faulty):
		case isOneOf(s.Event.Member.Name, faulty) && s.At.Before(settled):
		case isOneOf(s.Event.Member.Name, faulty):
			pair := s.By + " about " + s.Event.Member.Name
			about[pair] = append(about[pair], s.String())
		default:
			healthy++
			if healthy <= 5 {
				w.Errorf("a healthy member saw another healthy member change state: %v", s)
			}
		}
	}
	if want := (n - len(faulty)) * len(faulty); 3*len(faulty) < n && len(about) != want {
		w.Errorf("a faulty member left a healthy member's rotation in %d cases, want %d: %v", len(about), want, about)
	}
	var most []string
	all := 0
	for _, events := range about {
		if len(events) > len(most) {
			most = events
		}
		all += len(events)
	}
	w.Logf("%s: %d changes of state about %d, at most %d in one view, %d about healthy ones", f.name, all, len(faulty), len(most), healthy)
	if len(most) > maxStateChanges {
		w.Errorf("a member changed state %d times in one view, want at most %d:\n%s", len(most), maxStateChanges, strings.Join(most, "\n"))
	}
	for _, n := range faulty {
		if len(f.wantWarnings) > 0 {
			s := w.Status(n)
			said := findWarning(s, f.wantWarnings)
			if said == "" {
				w.Errorf("the status of the faulty member %s lacks the expected warning; warnings: %+v", n.Name, s.Warnings)
			}
			w.Logf("%s says of itself: %s", n.Name, said)
		}
	}

	w.Heal()
	if during < 4*time.Minute {
		return // damping would delay the recovery by minutes
	}
	took := w.Whole(nodes, 6*time.Minute)
	w.Logf("whole again %v after it was well", took)
}

func isOneOf(name string, nodes []*Node) bool {
	for _, n := range nodes {
		if n.Name == name {
			return true
		}
	}
	return false
}

// findWarning returns the first warning with one of these codes, "" if there is none.
func findWarning(s api.Status, codes []string) string {
	for _, warning := range s.Warnings {
		if slices.Contains(codes, warning.Code) {
			return warning.Code + ": " + warning.Text
		}
	}
	return ""
}

// With three faulty members out of eight, some are always watch partners of one another.
func TestNeighboursWithOneWayLossDoNotFlap(t *testing.T) {
	if !long() {
		t.Skip("takes minutes: PEER_TEST_TIER=long")
	}
	for _, f := range oneWayFaults[:2] {
		t.Run(f.name+", three of 8", func(t *testing.T) {
			runInWorlds(t, func(w *World) { f.run(w, 8, 4*time.Minute, 1, 2, 3) }, virtual)
		})
	}
}
