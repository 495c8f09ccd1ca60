package outages

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cluster"
)

var epoch = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)

// A script feeds events to a history.
type script struct {
	*history
	now  time.Time
	last map[string]cluster.Member
}

func newScript() *script {
	return &script{history: newHistory("self", epoch), now: epoch.Add(time.Minute), last: map[string]cluster.Member{}}
}

func (s *script) wait(d time.Duration) { s.now = s.now.Add(d) }

// member returns the last state of name. Names that begin with "pod" are ephemeral.
func (s *script) member(name string) cluster.Member {
	if m, known := s.last[name]; known {
		return m
	}
	return cluster.Member{Name: name, Instance: 1, State: cluster.Alive, Ephemeral: strings.HasPrefix(name, "pod")}
}

func (s *script) out(name string, state cluster.State, cause cluster.Cause) {
	before := s.member(name)
	m := before
	m.State, m.Cause = state, cause
	s.last[name] = m
	s.observe(cluster.Event{Type: cluster.EventType(state), At: s.now, Member: m, Before: before}, s.now)
}

func (s *script) back(name string, typ cluster.EventType, comeback cluster.Comeback) {
	before := s.member(name)
	m := before
	m.State, m.Cause = cluster.Alive, ""
	if typ == cluster.Joined {
		m.Instance++
		before = cluster.Member{}
	}
	s.last[name] = m
	s.observe(cluster.Event{Type: typ, At: s.now, Member: m, Before: before, Comeback: comeback}, s.now)
}

// restart ends the agent of name for a second.
func (s *script) restart(name string, state cluster.State, cause cluster.Cause) {
	s.out(name, state, cause)
	s.wait(time.Second)
	s.back(name, cluster.Joined, "")
}

func (s *script) pause(d time.Duration) {
	s.wait(d)
	s.observe(cluster.Event{Type: cluster.Stalled, At: s.now, Took: d}, s.now)
}

func (s *script) String() string {
	var lines []string
	for _, o := range s.report(s.now).Outages {
		lines = append(lines, strings.TrimSpace(fmt.Sprint(o.Name, " ", o.Cause, " ", time.Duration(o.LengthMS)*time.Millisecond, " ", o.End)))
	}
	return strings.Join(lines, ", ")
}

func TestOutageKeepsTheCauseThatExplainsItBest(t *testing.T) {
	silentFor := func(s *script, d time.Duration) {
		s.out("a", cluster.Suspect, cluster.CauseOverdue)
		s.wait(d)
	}
	for _, tt := range []struct {
		name string
		play func(*script)
		want string
	}{
		{"a crash just after a suspicion", func(s *script) {
			silentFor(s, time.Second)
			s.out("a", cluster.Failed, cluster.CauseCrashed)
		}, "a crashed 1s"},
		{"a silent host that refuses connections while it boots", func(s *script) {
			silentFor(s, 8*time.Second)
			s.out("a", cluster.Failed, cluster.CauseCrashed)
		}, "a overdue 8s"},
		{"a fault that the member reports", func(s *script) {
			silentFor(s, 8*time.Second)
			s.out("a", cluster.Suspect, cluster.CauseLossy)
		}, "a lossy 8s"},
		{"damping", func(s *script) {
			silentFor(s, 8*time.Second)
			s.out("a", cluster.Suspect, cluster.CauseDamped)
		}, "a overdue 8s"},
		{"a clean stop that was taken for a crash", func(s *script) {
			s.out("a", cluster.Failed, cluster.CauseCrashed)
			s.out("a", cluster.Left, cluster.CauseLeft)
		}, "a left 0s"},
		{"a crash that the process survives", func(s *script) {
			s.out("a", cluster.Failed, cluster.CauseCrashed)
			s.back("a", cluster.Returned, "")
		}, "a unreachable 0s back"},
		{"a laptop that returns with another address", func(s *script) {
			m := s.member("a")
			m.Addr = netip.MustParseAddrPort("10.0.0.3:7946")
			s.last["a"] = m
			silentFor(s, 8*time.Second)
			m.Addr = netip.MustParseAddrPort("10.0.0.13:7946")
			s.last["a"] = m
			s.back("a", cluster.Joined, "")
		}, "a overdue 8s moved"},
		{"a member that only this agent had lost sight of", func(s *script) {
			silentFor(s, 8*time.Second)
			s.back("a", cluster.Returned, cluster.NeverAccused)
		}, ""},
		{"the clean stop of an ephemeral member", func(s *script) { s.out("pod", cluster.Left, cluster.CauseLeft) }, ""},
		{"a pause that nobody notices", func(s *script) { s.pause(time.Second) }, ""},
		{"an outage that ends during this agent's pause", func(s *script) {
			silentFor(s, 8*time.Second)
			s.pause(time.Minute)
			s.back("a", cluster.Returned, "")
		}, "a overdue 8s back, self paused 1m0s back"},
	} {
		s := newScript()
		tt.play(s)
		if got := s.String(); got != tt.want {
			t.Errorf("%s: recorded %q, want %q", tt.name, got, tt.want)
		}
	}
}

func (s *script) count(keep func(api.Outage) bool) int {
	return len(slices.DeleteFunc(s.report(s.now).Outages, func(o api.Outage) bool { return !keep(o) }))
}

func TestRoutineEventsCannotPushOutACrash(t *testing.T) {
	s := newScript()
	s.restart("web-0", cluster.Failed, cluster.CauseCrashed)
	for range 30 {
		s.restart("web-0", cluster.Left, cluster.CauseLeft)
	}
	if got := s.count(func(o api.Outage) bool { return o.Cause == api.OutageLeft }); got != 5 {
		t.Errorf("%d clean stops of one member are kept, want 5", got)
	}
	for i := range 5000 {
		s.restart(fmt.Sprint("pod-", i), cluster.Failed, cluster.CauseCrashed)
		s.pause(2 * time.Second)
	}
	crashes := s.count(func(o api.Outage) bool { return o.Name == "web-0" && o.Cause == api.OutageCrashed })
	if all := len(s.report(s.now).Outages); crashes != 1 || all != 1+1000+50 {
		t.Errorf("%d entries with %d crashes of web-0 are kept, want that crash, 1,000 of the pods and 50 pauses", all, crashes)
	}
}

func TestHistoryIsBounded(t *testing.T) {
	s := newScript()
	s.out("dead", cluster.Failed, cluster.CauseCrashed)
	for range 30 {
		s.restart("a", cluster.Failed, cluster.CauseCrashed)
	}
	if got := s.count(func(o api.Outage) bool { return o.Name == "a" }); got != 20 {
		t.Errorf("%d crashes of one member are kept, want 20", got)
	}
	for i := range 5000 {
		s.restart(fmt.Sprint("web-", i%1000), cluster.Failed, cluster.CauseCrashed)
	}
	if got := len(s.report(s.now).Outages); got != 4001 {
		t.Errorf("%d outages are kept, want 4,000 and the one that lasts", got)
	}
	s.wait(keepFor + time.Second)
	if got := s.report(s.now); len(got.Outages) != 1 || got.Outages[0].Name != "dead" || !got.Since.Equal(s.now.Add(-keepFor)) {
		t.Errorf("after 30 days the history is %+v, want only the outage that lasts", got)
	}
}

func TestOutagesThatBeginTogetherCountEachOther(t *testing.T) {
	s := newScript()
	s.restart("a", cluster.Failed, cluster.CauseCrashed)
	s.restart("a", cluster.Failed, cluster.CauseCrashed)
	s.restart("b", cluster.Failed, cluster.CauseCrashed)
	s.restart("deployed", cluster.Left, cluster.CauseLeft)
	s.wait(time.Minute)
	s.restart("c", cluster.Failed, cluster.CauseCrashed)
	var got []int
	for _, o := range s.report(s.now).Outages {
		got = append(got, o.Others)
	}
	if want := []int{1, 1, 1, 0, 0}; !slices.Equal(got, want) {
		t.Errorf("Others = %v, want %v", got, want)
	}
}

// The file has the format peer.outages-file/v1. Its last three entries are damaged.
func TestStoredHistoryIsRestored(t *testing.T) {
	const file = `{"name":"self","boot":"x","since":"2026-12-30T00:00:00Z","until":"2026-12-31T23:00:00Z","stopped":false,"outages":[
		{"name":"a","instance":"1","start":"2026-12-31T10:00:00Z","length_ms":5000,"cause":"overdue","end":"paused"},
		{"name":"b","instance":"2","start":"2026-12-31T22:00:00Z","length_ms":3600000,"cause":"crashed","failed":true},
		{"name":"self","start":"2026-12-31T22:50:00Z","length_ms":600000,"cause":"alone","blind":true},
		{"name":"b","start":"2026-12-31T22:30:00Z","cause":"crashed"},
		{"name":"c","start":"2026-12-31T22:30:00Z","length_ms":-1,"cause":"crashed","end":"back"},
		{}]}`
	var old stored
	if err := json.Unmarshal([]byte(file), &old); err != nil {
		t.Fatal(err)
	}
	s := newScript()
	s.restore(old, true)
	const want = "a overdue 5s paused, b crashed 2h1m0s, self alone 10m0s rebooted, self down 1h0m0s rebooted"
	if got := s.String(); got != want {
		t.Errorf("restored %q, want %q", got, want)
	}
}
