package redisadmin

import (
	"fmt"
	"slices"

	"github.com/peerhq/peer/internal/base/sentinelview"
)

// settle ends a setup once this host needs no more changes. It waits until the cluster could fail over,
// and makes the Sentinels forget a host that has been replaced or removed.
func (s *setup) settle(primary node) error {
	switch {
	case !s.isSelf(primary) && !s.server.isConnected():
		return waitf("%s is connecting to the primary at %s; if this lasts, check its log and the firewall", s.server.label, primary.addr)
	case s.sentinel.view.Master["runid"] != primary.info["run_id"]:
		return waitf("%s is connecting to the primary at %s; if this lasts, check its log and the firewall", s.sentinel.label, primary.addr)
	}
	if err := s.checkNoExtraReplica(primary); err != nil {
		return err
	}
	isComplete := true
	for _, h := range s.hosts {
		server := s.servers[h.serverAddr()]
		switch {
		case h.sentinel.view.Master == nil:
			s.warn(h.name + " is down or not set up yet: run this command there too")
			isComplete = false
		case server.err != nil:
			s.warn(explainSilence(server).Error())
			isComplete = false
		case h.sentinel.view.Master.Number("quorum") > s.quorum(): // the cluster has shrunk
			s.change(h.sentinel, fmt.Sprint("lower the quorum to ", s.quorum()), command{"SENTINEL", "SET", s.want.name, "quorum", s.quorum()})
		}
	}
	if !isComplete { // a Sentinel that is only down must not be forgotten
		return nil
	}
	for _, h := range s.hosts {
		if err := s.checkKnowsAllHosts(h.sentinel); err != nil {
			return err
		}
	}
	for _, h := range s.hosts { // one at a time, because a Sentinel that has just been reset cannot fail over
		view := h.sentinel.view
		if len(view.Others) >= len(s.hosts) || len(view.Replicas) >= len(s.hosts) {
			s.change(h.sentinel, "forget a host that has been replaced", command{"SENTINEL", "RESET", s.want.name})
			break
		}
	}
	return nil
}

// checkKnowsAllHosts returns a waitError unless sentinel reaches exactly the listed hosts.
func (s *setup) checkKnowsAllHosts(sentinel node) error {
	sentinels := 1
	for _, other := range sentinel.view.Others {
		isListed := slices.ContainsFunc(s.hosts, func(h host) bool { return h.sentinel.id == other["runid"] })
		switch {
		case !other.IsUp():
		case !isListed:
			return waitf("%s hears from a Sentinel at %s, which redis.url does not list; turn that one off", sentinel.label, other["ip"])
		default:
			sentinels++
		}
	}
	replicas := slices.DeleteFunc(slices.Clone(sentinel.view.Replicas), func(r sentinelview.Instance) bool {
		return !r.IsUp() || r["runid"] == "" || !s.isListed(r)
	})
	if sentinels < len(s.hosts) || len(replicas) < len(s.hosts)-1 {
		return waitf("the Sentinels are still finding each other and the replicas; if this takes over a minute, " +
			"open ports 6379 and 26379 between all hosts")
	}
	return nil
}
