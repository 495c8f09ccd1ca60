package web

import (
	"slices"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/app/lockinfo"
	"github.com/peerhq/peer/internal/base/warning"
)

// A redisDoubt is a failure of Redis that the page knows of while the status still calls Redis up.
// The zero value means that there is none.
type redisDoubt struct {
	state      string // replaces "up"
	text       string // replaces the text of the readiness check
	unreadable bool   // the page's own read has failed
}

func newRedisDoubt(s Snapshot) redisDoubt {
	if lockinfo.RedisStateOf(s.Status.Locks.Backend) != lockinfo.RedisUp {
		return redisDoubt{}
	}
	// The list of locks proves nothing, because its SCAN may be slow or forbidden on a healthy Redis.
	if p := s.HistoryProblem; p != nil && p.Kind() == api.KindRedis {
		return redisDoubt{state: "failing", text: sanitize(p.Error()), unreadable: true}
	}
	refusesLogins := slices.ContainsFunc(s.Status.Warnings, func(w api.Warning) bool {
		return warning.Of(w.Code).Rank == warning.RankNoLocks
	})
	if refusesLogins {
		return redisDoubt{state: "refuses logins", text: "Redis refuses new connections from this host"}
	}
	return redisDoubt{}
}

// asOutage returns st with a failed check for Redis, as the status will have in a few seconds.
func (d redisDoubt) asOutage(st api.Status) api.Status {
	st.Checks = slices.DeleteFunc(slices.Clone(st.Checks), func(c api.Check) bool { return c.Name == "redis" })
	st.Checks = append(st.Checks, api.Check{Name: "redis", Status: api.CheckWarn, Text: d.text})
	st.Verdict.OK = false
	outage := describe.Raise(warning.Redis, st.Node.Name, d.text, "")
	st.Verdict.Problems = slices.Concat([]api.StatusProblem{outage}, st.Verdict.Problems)
	return st
}

// correct changes the parts of v that call Redis healthy.
func (d redisDoubt) correct(v *View) {
	if d.state == "" {
		return
	}
	for i, f := range v.Facts {
		if f.Key == "redis" {
			v.Facts[i].Value = d.state
			v.Facts[i].Tone = "bad"
		}
	}
	for i, c := range v.Checks {
		if c.Name == "redis" {
			v.Checks[i].State = string(api.CheckWarn)
			v.Checks[i].Text = plainMessage(d.text)
		}
	}
}
