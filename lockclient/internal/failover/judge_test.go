package failover

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
)

const primary = "10.0.0.1:6379"

func instance(addr string) Instance {
	ip, port, _ := net.SplitHostPort(addr)
	return Instance{"ip": ip, "port": port, "runid": "1", "slave-priority": "100", "last-ok-ping-reply": "900", "info-refresh": "9000"}
}

func sentinelOn(host int) string { return fmt.Sprintf("10.0.0.%d:26379", host) }
func replicaOn(host int) string  { return fmt.Sprintf("10.0.0.%d:6379", host) }

// A site is a Survey that a test changes.
type site struct{ Survey }

// newSite returns healthy Sentinels with the quorum 2, which are all in the URL.
func newSite(sentinels, replicas []string) *site {
	s := &site{Survey{Name: "main", Primary: primary, Servers: len(replicas) + 1, Connected: len(replicas)}}
	for _, addr := range sentinels {
		answer := Sentinel{Addr: addr, Listed: true, Primary: primary, Others: []Instance{}, Replicas: []Instance{}, Master: Instance{
			"quorum": "2", "down-after-milliseconds": "5000", "num-other-sentinels": fmt.Sprint(len(sentinels) - 1), "num-slaves": fmt.Sprint(len(replicas)),
		}}
		for _, other := range sentinels {
			if other != addr {
				answer.Others = append(answer.Others, instance(other))
			}
		}
		for _, replica := range replicas {
			answer.Replicas = append(answer.Replicas, instance(replica))
		}
		s.Sentinels = append(s.Sentinels, answer)
	}
	return s
}

func on(addrOf func(int) string, hosts ...int) (addrs []string) {
	for _, host := range hosts {
		addrs = append(addrs, addrOf(host))
	}
	return addrs
}

func sentinelsOn(hosts ...int) *site { return newSite(on(sentinelOn, hosts...), on(replicaOn, 2, 3)) }
func trio() *site                    { return sentinelsOn(1, 2, 3) }

func (s *site) each(change func(*Sentinel)) *site {
	for i := range s.Sentinels {
		change(&s.Sentinels[i])
	}
	return s
}

func (s *site) with(change func(*Survey)) *site {
	change(&s.Survey)
	return s
}

// set changes what every Sentinel says about the instances at addrs.
func (s *site) set(field, value string, addrs ...string) *site {
	return s.each(func(answer *Sentinel) {
		for _, i := range slices.Concat(answer.Others, answer.Replicas) {
			if slices.Contains(addrs, i.Addr()) {
				i[field] = value
			}
		}
	})
}

// answer replaces the answer of the Sentinel at addr.
func (s *site) answer(addr string, with Sentinel) *site {
	return s.each(func(answer *Sentinel) {
		if answer.Addr == addr {
			with.Addr = addr
			with.Listed = true
			*answer = with
		}
	})
}

func (s *site) stop(addr string) *site {
	return s.set("flags", "s_down", addr).answer(addr, Sentinel{})
}

// forget makes the Sentinel at addr forget the last one.
func (s *site) forget(addr string) *site {
	return s.each(func(answer *Sentinel) {
		if answer.Addr == addr {
			answer.Others = answer.Others[:len(answer.Others)-1]
		}
	})
}

func (s *site) withoutMajority() *site {
	return s.with(func(s *Survey) {
		s.Servers = 0
		s.Connected = 0
	})
}

func (s *site) tried(trial Trial) *site { return s.with(func(s *Survey) { s.Trials = []Trial{trial} }) }

func TestJudgeFollowsSentinelsRules(t *testing.T) {
	const survives, unknown = "survives", "unknown"
	both := on(replicaOn, 2, 3)
	oneMachine := func() *site {
		return newSite([]string{"10.0.0.1:1", "10.0.0.1:2", "10.0.0.1:3"}, []string{"10.0.0.1:4", "10.0.0.1:5"})
	}
	elsewhere := Sentinel{Primary: "10.0.0.9:6379", Master: Instance{}, Others: []Instance{}}
	for name, tt := range map[string]struct {
		site *site
		want string // survives, unknown, or the parts of the problem and its fix, separated by " … "
	}{
		"three hosts":                   {trio(), survives},
		"four Sentinels":                {sentinelsOn(1, 2, 3, 4), survives},
		"Sentinels on other hosts":      {sentinelsOn(4, 5, 6), survives},
		"all on one machine":            {oneMachine(), unknown},
		"unequal priorities":            {trio().set("slave-priority", "0", replicaOn(3)), survives},
		"one of five Sentinels is down": {sentinelsOn(1, 2, 3, 4, 5).stop(sentinelOn(3)), survives},
		"the primary's own is down":     {trio().stop(sentinelOn(1)), survives},
		"one Sentinel has a high quorum": {trio().each(func(s *Sentinel) {
			s.Master["quorum"] = map[bool]string{true: "3", false: "2"}[s.Addr == sentinelOn(2)]
		}), survives},

		"a Sentinel is down":            {trio().stop(sentinelOn(3)), "1 of the 2 votes … no answer from the one at 10.0.0.3:26379"},
		"it is not marked down yet":     {trio().set("last-ok-ping-reply", "6000", sentinelOn(3)).answer(sentinelOn(3), Sentinel{}), "1 of the 2 votes"},
		"one on the machine is down":    {oneMachine().stop("10.0.0.1:3"), "1 of the 2 votes"},
		"one on another is down":        {sentinelsOn(4, 5, 6).stop(sentinelOn(6)), "1 of the 2 votes"},
		"a host was replaced":           {sentinelsOn(1, 2, 3, 4).stop(sentinelOn(4)), "2 of the 3 votes … 10.0.0.4:26379 … SENTINEL RESET main"},
		"its successor can lead":        {sentinelsOn(1, 2, 3, 4).stop(sentinelOn(4)).forget(sentinelOn(3)), survives},
		"its successor has the primary": {sentinelsOn(1, 2, 3, 4).stop(sentinelOn(4)).forget(sentinelOn(1)), "SENTINEL RESET"},
		"its successor may have it":     {sentinelsOn(5, 6, 7, 8).stop(sentinelOn(8)).forget(sentinelOn(5)), "SENTINEL RESET"},
		"two Sentinels":                 {sentinelsOn(1, 2), "knows of 2 Sentinels … myid"},
		"the quorum is all of them":     {trio().each(func(s *Sentinel) { s.Master["quorum"] = "3" }), "the quorum 3 … SENTINEL SET main quorum 2"},
		"two share the primary's host": {
			newSite([]string{"10.0.0.1:26379", "10.0.0.1:26380", "10.0.0.2:26379"}, both), "that host runs the Sentinels at 10.0.0.1:26379 and 10.0.0.1:26380",
		},
		"one has dropped the name": {trio().answer(sentinelOn(3), Sentinel{Unmonitored: true}), "10.0.0.3:26379 does not monitor this primary … `peer redis setup` on its host"},
		"the same with TLS": {
			trio().answer(sentinelOn(3), Sentinel{Unmonitored: true}).with(func(s *Survey) { s.NeedsManualSetup = true }), "sentinel monitor main … auth-pass",
		},
		"a host was replaced under its old name": {
			sentinelsOn(1, 2, 3, 4).stop(sentinelOn(4)).each(func(s *Sentinel) { s.Listed = s.Addr != sentinelOn(4) }), "`peer redis setup` if its host has been replaced",
		},
		"one monitors another": {trio().answer(sentinelOn(3), elsewhere), "10.0.0.3:26379 does not monitor this primary"},
		"the survivors cannot reach each other": {trio().each(func(s *Sentinel) {
			for _, other := range s.Others {
				if s.Addr != sentinelOn(1) && other.Addr() != sentinelOn(1) {
					other["flags"] = "sentinel,disconnected"
				}
			}
		}), "1 of the 2 votes"},

		"no replica may be promoted": {trio().set("slave-priority", "0", both...), "10.0.0.2:6379 has `replica-priority 0`, and 10.0.0.3:6379"},
		"no replica is known":        {newSite(on(sentinelOn, 1, 2, 3), nil).withoutMajority(), "knows of no replica"},
		"the replicas are stale":     {trio().withoutMajority().set("master-link-down-time", "51000", both...), "lost its connection … masterauth"},
		"their link has just broken": {trio().withoutMajority().set("master-link-down-time", "49000", both...), survives},
		"they give Sentinel no INFO": {trio().set("runid", "", both...), "does not answer the Sentinel"},
		"the replica shares the host": {
			newSite(on(sentinelOn, 1, 2, 3), []string{"10.0.0.1:6380"}).withoutMajority(), "10.0.0.1:6380 is on the primary's host",
		},
		"Sentinel cannot reach a replica": {trio().set("flags", "s_down", replicaOn(3)), "1 of the 2 servers … 10.0.0.3:6379 does not answer"},
		"the same without majority_of":    {trio().set("flags", "s_down", replicaOn(3)).withoutMajority(), survives},
		"the primary misses it too":       {trio().set("flags", "s_down", replicaOn(3)).with(func(s *Survey) { s.Connected = 1 }), unknown},
		"a majority of two":               {newSite(on(sentinelOn, 1, 2, 3), on(replicaOn, 2)), "add a third server"},

		"the URL lists only the primary's": {trio().each(func(s *Sentinel) { s.Listed = s.Addr == sentinelOn(1) }), survives},
		"only the primary's answers here":  {trio().answer(sentinelOn(2), Sentinel{}).answer(sentinelOn(3), Sentinel{}), "no Sentinel on another host"},
		"a replica refuses the user":       {trio().tried(Trial{Addr: replicaOn(3), Refusal: "no user", Fix: "add it"}), "at 10.0.0.3:6379, no user … add it"},
		"a replica needs one replica":      {trio().tried(Trial{Addr: replicaOn(3), MinReplicas: 1}), survives},
		"a replica needs two":              {trio().tried(Trial{Addr: replicaOn(3), MinReplicas: 2}), "would have 1 … min-replicas-to-write 1"},

		"a lone Sentinel":                    {sentinelsOn(1), unknown},
		"no Sentinel answers":                {trio().each(func(s *Sentinel) { *s = Sentinel{Addr: s.Addr, Listed: true} }), unknown},
		"a failover is in progress":          {trio().stop(sentinelOn(3)).each(func(s *Sentinel) { s.Master = Instance{"flags": "master,failover_in_progress"} }), unknown},
		"SENTINEL MASTER is denied":          {trio().each(func(s *Sentinel) { s.Master = nil }), unknown},
		"SENTINEL REPLICAS is denied":        {trio().each(func(s *Sentinel) { s.Replicas = nil }), unknown},
		"that hides no Sentinel that's down": {trio().stop(sentinelOn(3)).each(func(s *Sentinel) { s.Replicas = nil }), "1 of the 2 votes"},
	} {
		v := Judge(tt.site.Survey)
		got := v.Reason + "; " + v.Fix
		if v.Reason == "" {
			got = map[bool]string{true: survives, false: unknown}[v.Survives]
		}
		lacksPart := slices.ContainsFunc(strings.Split(tt.want, " … "), func(part string) bool { return !strings.Contains(got, part) })
		if lacksPart || v.Survives != (tt.want == survives) {
			t.Errorf("%s: verdict = %q (survives: %v), want %q", name, got, v.Survives, tt.want)
		}
	}
}

func TestJudgeReportsConflictsAndWhatItCannotCheck(t *testing.T) {
	packaged := func(s *Sentinel) { s.Primary = "127.0.0.1:6379" }
	for name, tt := range map[string]struct {
		site           *site
		conflict, note string
	}{
		"healthy":              {trio(), "", ""},
		"different primaries":  {trio().answer(sentinelOn(1), Sentinel{Primary: "10.0.0.9:6379", Master: Instance{}, Others: []Instance{}}), "10.0.0.1:26379 names 10.0.0.9:6379, 10.0.0.2:26379 names 10.0.0.1:6379", ""},
		"the package's line":   {trio().each(packaged), "names 127.0.0.1:6379 as the primary, a loopback address", ""},
		"a developer's set-up": {newSite([]string{"localhost:26379"}, nil).each(packaged).with(func(s *Survey) { s.Primary = "127.0.0.1:6379" }), "", "only one Sentinel"},
		"the URL names only the primary's host": {trio().each(func(s *Sentinel) {
			s.Listed = s.Addr == sentinelOn(1)
			s.Addr = strings.Replace(s.Addr, "10.0.0.1", "host-a", 1)
			s.IPs = map[string]string{"host-a": "10.0.0.1"}
		}), "", "list every Sentinel"},
		"no primary is known yet": {trio().with(func(s *Survey) { s.Primary = "" }), "", ""},
		"an older ACL":            {trio().each(func(s *Sentinel) { s.Replicas = nil }), "", "+sentinel|replicas"},
	} {
		v := Judge(tt.site.Survey)
		for _, field := range [][2]string{{v.Conflict, tt.conflict}, {strings.Join(v.Notes, ""), tt.note}} {
			if got, want := field[0], field[1]; !strings.Contains(got, want) || (got == "") != (want == "") {
				t.Errorf("%s: verdict has %q, want %q", name, got, want)
			}
		}
	}
}

func TestPromotableOmitsReplicasThatSentinelWouldSkip(t *testing.T) {
	s := newSite(on(sentinelOn, 1, 2, 3), on(replicaOn, 2, 3, 4)).set("slave-priority", "0", replicaOn(2)).set("flags", "s_down", replicaOn(4))
	if got, want := Promotable(s.Survey), on(replicaOn, 3); !slices.Equal(got, want) {
		t.Errorf("Promotable = %v, want %v", got, want)
	}
}

func TestProblemIsGuessedOnlyIfItRestsOnASharedHost(t *testing.T) {
	for name, tt := range map[string]struct {
		site *site
		want bool
	}{
		"one Sentinel is down, another is beside the primary": {trio().stop(sentinelOn(3)), false},
		"one of three on other hosts is down":                 {sentinelsOn(4, 5, 6).stop(sentinelOn(6)), true},
		"two of them are down":                                {sentinelsOn(4, 5, 6).stop(sentinelOn(5)).stop(sentinelOn(6)), false},
		"one is down, and no replica may be promoted": {
			sentinelsOn(4, 5, 6).stop(sentinelOn(6)).set("slave-priority", "0", on(replicaOn, 2, 3)...), false,
		},
	} {
		if v := Judge(tt.site.Survey); v.Reason == "" || v.Guessed != tt.want {
			t.Errorf("%s: problem = %q, Guessed = %v; want a problem and %v", name, v.Reason, v.Guessed, tt.want)
		}
	}
}

func TestMissingNamesEachServerWithItsFault(t *testing.T) {
	for want, s := range map[string]*site{
		"":                                       trio(),
		"10.0.0.3:6379 does not respond":         trio().set("flags", "s_down", replicaOn(3)),
		"10.0.0.3:6379 cannot sync":              trio().set("master-link-status", "err", replicaOn(3)),
		"10.0.0.2:6379 is a former primary":      trio().set("role-reported", "master", replicaOn(2)),
		"10.0.0.4:6379 runs as a second primary": trio().with(func(s *Survey) { s.Strays = on(replicaOn, 4) }),
	} {
		got := Judge(s.Survey).Missing
		if len(got) != min(len(want), 1) || !strings.HasPrefix(strings.Join(got, ""), want) {
			t.Errorf("Missing = %q, want only %q", got, want)
		}
	}
}

func TestUnaccountedFindsTheHostWhoseAddressHasChanged(t *testing.T) {
	for name, tt := range map[string]struct {
		site *site
		want []string
	}{
		"healthy":                  {trio(), nil},
		"host 3 has become host 4": {sentinelsOn(1, 2, 4).set("flags", "s_down", replicaOn(3)), on(replicaOn, 4)},
		"Sentinels on other hosts": {sentinelsOn(4, 5, 6), nil},
	} {
		if got := Unaccounted(tt.site.Survey); !slices.Equal(got, tt.want) {
			t.Errorf("%s: Unaccounted = %v, want %v", name, got, tt.want)
		}
	}
}
