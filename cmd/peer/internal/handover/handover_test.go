package handover

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/elector"
	"github.com/peerhq/peer/internal/app/elector/rules"
)

// heldBy returns a lock with a holder and waiters. All processes have the PID 1.
func heldBy(holder string, fence uint64, waiters ...string) api.Lock {
	lock := api.Lock{Holder: &api.LockHolder{Node: holder, PID: 1}, Fence: fence}
	for _, node := range waiters {
		lock.Waiters = append(lock.Waiters, api.LockWaiter{Node: node, PID: 1})
	}
	return lock
}

// posts returns a shared lock with a hold for each "NODE=TEXT".
func posts(all ...string) (lock api.Lock) {
	for _, post := range all {
		node, text, _ := strings.Cut(post, "=")
		lock.Holders = append(lock.Holders, api.LockHold{Node: node, PID: 1, Command: text})
	}
	return lock
}

func TestDecidePicksASuccessorOrExplainsWhyNot(t *testing.T) {
	three := heldBy("a", 1, "b", "c")
	plain := posts("a=eligible")
	for name, c := range map[string]struct {
		lock, roster, requests api.Lock
		sharded                bool
		drained                []string
		to, want               string
	}{
		"the first standby":      {lock: three, roster: plain, want: "to b"},
		"the named standby":      {lock: three, roster: plain, to: "c", want: "to c"},
		"the leader itself":      {lock: three, to: "a", want: "stays on a"},
		"past a drained one":     {lock: three, roster: plain, drained: []string{"b"}, want: "to c"},
		"past a failing one":     {lock: three, roster: posts("a=eligible", "b=failing"), want: "to c"},
		"the highest priority":   {lock: three, roster: plain, requests: posts("c=priority 2"), want: "to c"},
		"equal priorities":       {lock: three, roster: plain, requests: posts("a=priority 2", "b=priority 2", "c=priority 2"), want: "to b"},
		"a dead rival":           {lock: three, roster: plain, requests: posts("d=priority 2"), want: "to b"},
		"the leader's priority":  {lock: three, roster: plain, requests: posts("a=priority 2"), want: "a has the priority 2 and would take db back from b"},
		"a standby's priority":   {lock: three, roster: plain, requests: posts("b=priority 2"), to: "c", want: "b has the priority 2 and would take db back from c"},
		"nobody is eligible":     {lock: three, roster: posts("a=eligible", "c=no_redis"), drained: []string{"b"}, want: "no eligible standby is waiting for db; b is not eligible: it is drained"},
		"the named one fails":    {lock: three, roster: posts("a=eligible", "c=failing"), to: "c", want: "c is not eligible: its COMMAND keeps failing"},
		"the named one is away":  {lock: three, roster: plain, to: "d", want: "d is not a standby for db"},
		"nobody waits":           {lock: heldBy("a", 1), roster: plain, want: "no standby is waiting for db"},
		"nobody leads":           {want: "nobody leads db"},
		"shards":                 {sharded: true, want: "db has shards"},
		"slots":                  {lock: api.Lock{Holder: three.Holder, Shared: true, Slots: 2}, want: "db has slots"},
		"a leader without posts": {lock: three, roster: posts("b=eligible"), want: "the holder of db on a takes no handover requests"},
	} {
		s := electionState{name: "db", queue: rules.Queue{Lock: c.lock, Roster: c.roster, Requests: c.requests}, sharded: c.sharded, drained: c.drained}
		successor, alreadyLeads, refusal := decide(s, c.to)
		got := "to " + successor
		if alreadyLeads {
			got = "stays on " + successor
		}
		if refusal != nil {
			got = refusal.Reason
		}
		if !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: decision = %q, want the prefix %q", name, got, c.want)
		}
	}
}

// A fakeElection starts with host a as its leader. Once the request is posted, leadership moves to
// the next entry in holders every second.
type fakeElection struct {
	elector.Lock
	holders  []string
	postedAt time.Time
	released bool
}

func (s *fakeElection) Inspect(_ context.Context, name string) (api.Lock, error) {
	if name != "db" {
		return posts("a=eligible"), nil
	}
	if s.postedAt.IsZero() {
		return heldBy("a", 0, "b", "c"), nil
	}
	term := min(int(time.Since(s.postedAt)/time.Second), len(s.holders))
	return heldBy(append([]string{"a"}, s.holders...)[term], uint64(term)), nil
}

func (s *fakeElection) Publish(context.Context, string, string, string, int) (elector.Lock, error) {
	s.postedAt = time.Now()
	return s, nil
}

func (s *fakeElection) Err() error { return nil }

func (s *fakeElection) Release(context.Context) error {
	s.released = true
	return nil
}

func TestRunWaitsForTheSuccessor(t *testing.T) {
	for _, c := range []struct {
		to, holders, want string
	}{
		{"", "b", "b after 1s"},
		{"c", "b c", "c after 2s"},
		{"", "c", "c after 4s"},
		{"c", "b", "b got the lock instead"},
		{"", "a", "a got the lock instead"},
		{"", "", "timed out after 1m0s"},
	} {
		synctest.Test(t, func(t *testing.T) {
			election := &fakeElection{holders: strings.Fields(c.holders)}
			result, err := Run(t.Context(), election, Request{Name: "db", To: c.to, Wait: time.Minute})
			got := fmt.Sprint(result.Node, " after ", time.Since(election.postedAt))
			if err != nil {
				got = err.Error()
			}
			if !strings.Contains(got, c.want) || errors.Is(err, ErrTimeout) != (c.holders == "") {
				t.Errorf("%+v: Run = %q, want %q", c, got, c.want)
			}
			if !election.released {
				t.Errorf("%+v: the request was not withdrawn", c)
			}
		})
	}
}
