package expected

import (
	"fmt"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/ledger"
	"github.com/peerhq/peer/lockclient"
)

func TestWorkIsConfirmedOnlyByARecentRenewal(t *testing.T) {
	const ttl = 5 * time.Minute
	for name, tt := range map[string]struct {
		granted, left, hostLost time.Duration // hostLost is 0 if that has not happened
		want                    api.WorkState
	}{
		"renewed just in time":                {hour, ttl - 77*second, 0, api.WorkRunning},
		"not renewed for too long":            {hour, ttl - 78*second, 0, api.WorkUnconfirmed},
		"just handed over to a waiter":        {second, 5 * second, 0, api.WorkRunning},
		"its host has failed since":           {hour, ttl - 10*second, 9 * second, api.WorkUnconfirmed},
		"renewed after its agent has failed":  {hour, ttl - 10*second, 11 * second, api.WorkRunning},
		"a minimum hold hides the renewals":   {hour, day, 0, api.WorkRunning},
		"a minimum hold, and its host failed": {hour, day, time.Minute, api.WorkUnconfirmed},
		"a minimum hold from after a failure": {hour, day, 2 * hour, api.WorkRunning},
	} {
		run := running("a", tt.granted)
		s := Snapshot{
			At: now, holdsRead: now, Names: []Name{{Name: "x", Kind: ledger.KindPeriodic, Runs: []runs{{run}}}},
			holds:      map[string][]lockclient.Hold{"x": {{Node: "a", Since: run.Started, TTL: ttl, ExpiresIn: tt.left}}},
			HostLosses: map[string]time.Time{"bystander": now},
		}
		if tt.hostLost > 0 {
			s.HostLosses["a"] = now.Add(-tt.hostLost)
		}
		if job := s.Jobs().Jobs[0]; job.State != tt.want || len(s.Problems()) > 0 {
			t.Errorf("%s: the job is %s (%s) with the problems %v, want %s and none", name, job.State, job.Unconfirmed, s.Problems(), tt.want)
		}
		wantNamed := func(kind string) {
			if got := s.Unconfirmed(nil); (len(got) == 1) != (tt.want == api.WorkUnconfirmed) {
				t.Errorf("%s: Unconfirmed = %v for a %s that is %s", name, got, kind, tt.want)
			}
		}
		wantNamed("job")
		s.Names[0].Kind = ledger.KindLeader
		wantNamed("leader")
		if set := s.RecordedElections(nil)[0]; set.State != tt.want || set.Shards[0].WorkState != tt.want {
			t.Errorf("%s: the election is %s and its leader %s, want %s", name, set.State, set.Shards[0].WorkState, tt.want)
		}
	}
}

func TestOwnerFromGossipNeedsItsLockInRedis(t *testing.T) {
	free := map[string][]lockclient.Hold{"x": nil}
	for name, tt := range map[string]struct {
		s     Snapshot
		since time.Duration
		want  api.WorkState
	}{
		"the lock is free":               {Snapshot{At: now, holds: free}, -hour, api.WorkUnconfirmed},
		"it was granted after the read":  {Snapshot{At: now, holds: free}, second, api.WorkRunning},
		"its token is ahead, and old":    {Snapshot{At: now, holds: free, lastFences: map[string]uint64{"x": 7}}, hour, api.WorkUnconfirmed},
		"it was announced after it":      {Snapshot{At: now}, -second, api.WorkRunning},
		"Redis cannot be read right now": {Snapshot{Unknown: &api.Unknown{}}, -hour, api.WorkUnconfirmed},
	} {
		set := api.ShardSet{Name: "x", Shards: []api.Shard{{Node: "a", Fence: 7, Since: new(now.Add(tt.since))}}}
		if tt.s.JudgeElection(&set, nil, nil); set.State != tt.want {
			t.Errorf("%s: state = %s, want %s", name, set.State, tt.want)
		}
	}
}

func TestOwnerDoesNotStartInTheFutureWhileTokensAreAhead(t *testing.T) {
	granted := time.Now().Add(-time.Minute).UTC()
	ahead := time.Now().Add(2 * hour)
	held := Snapshot{At: time.Now(), holds: map[string][]lockclient.Hold{"x": {{Fence: 7, Since: granted}}}}
	for name, tt := range map[string]struct {
		s      Snapshot
		stated time.Time
		want   *time.Time
	}{
		"Redis shows the hold":                  {held, ahead, &granted},
		"Redis is down":                         {Snapshot{Unknown: &api.Unknown{}}, ahead, nil},
		"Redis is down, and the token is right": {Snapshot{Unknown: &api.Unknown{}}, granted, &granted},
	} {
		set := api.ShardSet{Name: "x", Shards: []api.Shard{{Node: "a", Fence: 7, Since: &tt.stated}}}
		tt.s.JudgeElection(&set, nil, nil)
		if got := set.Shards[0].Since; fmt.Sprint(got) != fmt.Sprint(tt.want) {
			t.Errorf("%s: since = %v, want %v", name, got, tt.want)
		}
	}
}

func TestOwnerOnASuspectHostIsUnconfirmed(t *testing.T) {
	s := Snapshot{At: now, holdsRead: now, holds: map[string][]lockclient.Hold{"x": {{Node: "a", Fence: 7, Since: now, TTL: hour, ExpiresIn: hour}}}}
	for state, want := range map[api.State]api.WorkState{"": api.WorkRunning, api.StateSuspect: api.WorkUnconfirmed} {
		set := api.ShardSet{Name: "x", Shards: []api.Shard{{Node: "a", Fence: 7, Since: new(now), State: state}}}
		if s.JudgeElection(&set, nil, nil); set.State != want {
			t.Errorf("a fresh lease on a host in the state %q: the election is %s, want %s", state, set.State, want)
		}
	}
}

func TestHostLogNotesFailedForgottenAndUnseenMembers(t *testing.T) {
	member := func(name string, state cluster.State) cluster.Member { return cluster.Member{Name: name, State: state} }
	var log HostLog
	view := &cluster.View{Members: []cluster.Member{member("restarted", cluster.Alive)}}
	for i, e := range []cluster.Event{
		{Member: member("reset", cluster.Failed), Before: member("reset", cluster.Alive)},
		{Member: member("retired", cluster.Failed), Before: member("retired", cluster.Suspect)},
		{Type: cluster.Forgot, Member: member("stopped", cluster.Left), Before: member("stopped", cluster.Left)},
		{Member: member("reset", cluster.Alive), Before: member("reset", cluster.Failed)},
		{Type: cluster.Forgot, Member: member("retired", cluster.Failed), Before: member("retired", cluster.Failed)},
		{Type: cluster.Forgot, Member: member("restarted", cluster.Left), Before: member("restarted", cluster.Left)},
		{Member: member("upgraded", cluster.Left), Before: member("upgraded", cluster.Alive)},
	} {
		e.At = now.Add(time.Duration(i) * second)
		log.Observe(e, view)
	}
	got := map[string]time.Duration{}
	for name, at := range log.Losses([]cluster.Remembered{{Name: "unseen"}, {Name: "left", Left: true}}, now.Add(-hour)) {
		got[name] = at.Sub(now)
	}
	if want := "map[reset:0s retired:1s stopped:2s unseen:-1h0m0s]"; fmt.Sprint(got) != want {
		t.Errorf("Losses = %v, want %s", got, want)
	}
}

func TestHostLogKeepsOnlyTheNewestLosses(t *testing.T) {
	var log HostLog
	for i := range 2 * maxLosses {
		log.Observe(cluster.Event{At: now.Add(time.Duration(i)), Member: cluster.Member{Name: fmt.Sprint(i), State: cluster.Failed}}, nil)
	}
	if losses := log.Losses(nil, now); len(losses) > maxLosses || losses[fmt.Sprint(2*maxLosses-1)].IsZero() {
		t.Errorf("the log has %d losses, want at most %d, including the newest", len(losses), maxLosses)
	}
}

// The job's process was killed, and its guard has released the lock.
func TestJobThatOnlyItsMinimumHoldKeepsIsUnconfirmed(t *testing.T) {
	run := running("a", time.Minute)
	s := Snapshot{
		At: now, holdsRead: now, Names: []Name{{Name: "x", Kind: ledger.KindPeriodic, Runs: []runs{{run}}}},
		holds: map[string][]lockclient.Hold{"x": {{Node: "a", Since: run.Started, TTL: time.Minute, ExpiresIn: hour, Released: true}}},
	}
	if job := s.Jobs().Jobs[0]; job.State != api.WorkUnconfirmed {
		t.Errorf("the job is %s, want unconfirmed", job.State)
	}
}
