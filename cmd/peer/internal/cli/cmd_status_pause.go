package cli

import (
	"slices"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/lockinfo"
)

// electionsInPause returns the elections if onlyPaused needs them to judge s, because the status does
// not say which services belong to one. It returns nil if the agent cannot list them.
func electionsInPause(s api.Status, list func() (api.Shards, error)) []api.ShardSet {
	hasPausedElection := slices.ContainsFunc(s.Elections.Stalled, func(e api.StalledElection) bool { return e.Paused })
	inPause := hasPausedElection || lockinfo.RedisStateOf(s.Locks.Backend) == lockinfo.RedisPaused
	if !inPause || len(s.Services.Down) == 0 {
		return nil
	}
	all, err := list()
	if err != nil {
		return nil
	}
	return all.Elections
}

// onlyPaused reports whether the wait for a new Redis primary explains every reason why s is not ok.
// `peer doctor` then has nothing to fix. The verdict has one reason for Redis, one for each stalled
// election, and one for all other services that are down.
func onlyPaused(s api.Status, elections []api.ShardSet) bool {
	redisPaused := lockinfo.RedisStateOf(s.Locks.Backend) == lockinfo.RedisPaused
	explained := 0
	if redisPaused && slices.ContainsFunc(s.Checks, func(c api.Check) bool { return c.Name == "redis" && c.Status != api.CheckPass }) {
		explained++
	}
	isStalled := map[string]bool{}
	for _, e := range s.Elections.Stalled {
		isStalled[e.Name] = true
		if e.Paused {
			explained++
		}
	}
	down := slices.Clone(s.Services.Down)
	for _, e := range elections {
		if isStalled[e.Name] {
			down = slices.DeleteFunc(down, func(service string) bool { return service == e.Service })
		}
	}
	hasNoElection := func(service string) bool {
		return !slices.ContainsFunc(elections, func(e api.ShardSet) bool { return e.Service == service })
	}
	if redisPaused && len(down) > 0 && !slices.ContainsFunc(down, hasNoElection) {
		explained++
	}
	return explained > 0 && explained == len(s.Verdict.Reasons)
}
