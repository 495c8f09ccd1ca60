package redisadmin

import (
	"errors"
	"fmt"
	"net"
	"slices"

	"github.com/peerhq/peer/internal/base/sentinelview"
)

const seeAdoption = `follow "Add Sentinel to a Redis with data" in ` + "`peer help redis`"

// choosePrimary returns the primary of the existing cluster, or this host's Redis if there is none.
func (s *setup) choosePrimary() (node, error) {
	primary, err := s.findPrimary(s.want.name, s.monitoring())
	switch {
	case errors.Is(err, errNoPrimary):
		primary = s.server
		primary.addr = net.JoinHostPort(s.ownIP, redisPort)
		return primary, s.checkFirst()
	case err != nil:
		return primary, err
	case primary.err != nil:
		return primary, explainSilence(primary)
	case primary.isOpen(): // with the password, it would hand its empty database to the replicas
		return primary, refusef("%s is at the primary's address, but has no password, so it seems to be a new server: "+
			"stop it until Sentinel has replaced the primary", primary.label)
	case s.isSelf(primary) || s.isMember() && s.server.follows(primary.addr):
		return primary, nil
	}
	return primary, s.checkJoining(primary)
}

func (s *setup) isSelf(server node) bool { return server.info["run_id"] == s.server.info["run_id"] }

// firstPrimary returns the host whose Redis becomes the primary if no Sentinel knows one. That is the first in
// the URL, unless it already replicates another.
func (s *setup) firstPrimary() host {
	first := s.hosts[0]
	for _, h := range s.hosts {
		if server := s.servers[h.serverAddr()]; server.isPrimary() && s.servers[first.serverAddr()].isCopyOf(server) {
			return h
		}
	}
	return first
}

// checkFirst requires proof that no cluster exists, and that the other servers would lose no data. Silence is
// no proof.
func (s *setup) checkFirst() error {
	first := s.firstPrimary()
	if !first.isLocal && s.server.hasData() && s.server.isPrimary() && !s.isMember() {
		return refusef("%s has data, so it must become the primary: list this host first in redis.url on every host", s.server.label)
	}
	if !first.isLocal && s.hosts[0].isLocal { // that host may not reach this server, and then waits for it
		return waitf("%s is a replica of %s; run this command there too, and if it waits for this host, list %[2]s first in redis.url", s.server.label, first.name)
	}
	if !first.isLocal {
		return waitf("there is no primary yet; run this command on %s too", first.name)
	}
	if !s.server.isPrimary() {
		return refusef("%s is a replica of %s, which no Sentinel monitors: if that server is gone, run `REPLICAOF NO ONE` and `CONFIG REWRITE` here; "+
			"if its address has changed, %s; otherwise add its host to redis.url", s.server.label, s.server.info["master_host"], seeChangedAddress)
	}
	for _, h := range s.hosts {
		server := s.servers[h.serverAddr()]
		switch {
		case h.sentinel.err != nil:
			return waitf("%s does not respond (%v), and may know a primary; install and start it, and check the firewall and its name", h.sentinel.label, h.sentinel.err)
		case h.isLocal || server.isCopyOf(s.server):
		case server.info["loading"] == "1":
			return waitf("%s is loading its data", server.label)
		case !server.hasData():
		case !server.isPrimary():
			return refusef("%s has data from a primary at %s, and has not synced from this host: if an address has changed, %s; otherwise %s",
				server.label, server.info["master_host"], seeChangedAddress, seeAdoption)
		case s.server.hasData():
			return refusef("%s has data, and so does this host, but only the primary's would be kept: %s", server.label, seeAdoption)
		default:
			return refusef("%s has data, so it must become the primary: list that host first in redis.url on every host", server.label)
		}
	}
	return nil
}

// checkJoining returns why this host's Redis must not become a replica of primary yet.
func (s *setup) checkJoining(primary node) error {
	isKnown := slices.ContainsFunc(s.knownReplicas(), func(r sentinelview.Instance) bool { return r["ip"] == s.ownIP })
	hasOwnData := s.server.hasData() && !s.server.isCopyOf(primary)
	switch {
	case hasOwnData && s.isMember() && isKnown:
		return waitf("Sentinel has not yet made %s a replica of %s", s.server.label, primary.addr)
	case hasOwnData && s.isMember():
		return refusef("%s has been set up before, but the Sentinels know no server at %s: if this host's address has changed, %s",
			s.server.label, s.ownIP, seeChangedAddress)
	case hasOwnData:
		return refusef("%s has data, which it would lose as a replica of %s: %s", s.server.label, primary.addr, seeAdoption)
	case !s.isListed(sentinelview.Instance{"ip": hostOf(primary.addr), "runid": primary.info["run_id"]}):
		if silent := s.describeSilentHost(); silent != "" {
			return refusef("%s, and does not list the primary %s: if they are the same host, correct the name", silent, primary.addr)
		}
		return refusef("redis.url does not list the primary %s, so this server would be one too many: run `peer redis switch` there, and turn it off", primary.addr)
	}
	if len(primary.users) > 1 {
		s.warn("the primary has ACL users, which Redis does not replicate: create them on this host too")
	}
	return s.checkNoExtraReplica(primary)
}

func (s *setup) checkNoExtraReplica(primary node) error {
	for _, replica := range primary.replicas() {
		isListed := s.isListed(replica) || slices.ContainsFunc(s.knownReplicas(), func(known sentinelview.Instance) bool {
			return known.Addr() == replica.Addr() && s.isListed(known)
		})
		if isListed {
			continue
		}
		if silent := s.describeSilentHost(); silent != "" {
			return waitf("%s, and does not list the replica at %s; if they are the same host, correct the name", silent, replica["ip"])
		}
		return waitf("the primary has a replica at %s, which redis.url does not list, so there would be one server too many; "+
			"turn it off, after which the primary forgets it within a minute", replica["ip"])
	}
	return nil
}

// describeSilentHost names a listed host on which nothing responds, or returns "". Its name may be misspelt, so
// a server that seems unlisted may be that host's.
func (s *setup) describeSilentHost() string {
	for _, h := range s.hosts {
		if h.sentinel.err != nil && s.servers[h.serverAddr()].err != nil {
			return fmt.Sprintf("redis.url lists %s, which does not respond (%v)", h.name, h.sentinel.err)
		}
	}
	return ""
}

// isListed reports whether a server is on a host in the URL.
func (s *setup) isListed(server sentinelview.Instance) bool {
	return server["ip"] == s.ownIP || slices.ContainsFunc(s.hosts, func(h host) bool {
		sameProcess := server["runid"] != "" && server["runid"] == s.servers[h.serverAddr()].info["run_id"]
		return sameProcess || server["ip"] == h.name || slices.Contains(h.ips, server["ip"])
	})
}
