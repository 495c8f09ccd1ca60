package redisadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/sentinelview"
)

// Setup makes this host's Redis and Sentinel match the settings. adopt lets it take over a Redis in use.
func (a *Admin) Setup(ctx context.Context, adopt bool) (Result, error) {
	a.want.adopt = adopt
	a.clientName = setupClientName
	return a.reconcile(ctx, func([]Change) plan { return planSetup(a.surveyForSetup(ctx), a.want) })
}

// A setup is the decision for a host that the URL lists.
type setup struct {
	report
	plan
	want             goal
	self             host
	server, sentinel node // on this host
}

func planSetup(r report, want goal) plan {
	s := setup{report: r, want: want}
	local := slices.DeleteFunc(slices.Clone(r.hosts), func(h host) bool { return !h.isLocal })
	switch len(local) {
	case 0:
		return s.planUnlisted()
	case 1:
	default:
		return s.stop(unsupported(fmt.Sprintf("%s and %s in redis.url are both this host: give each Redis a host of its own", local[0].name, local[1].name)))
	}
	s.self = local[0]
	s.server = r.servers[s.self.serverAddr()]
	s.sentinel = s.self.sentinel
	if err := cmp.Or(s.checkSettings(), s.checkThisHost(), s.checkOtherPasswords()); err != nil {
		if s.sentinel.isOpen() {
			s.warnings = append(s.warnings, s.sentinel.label+" has no password yet, so stop it if you do not continue")
		}
		return s.stop(err)
	}
	s.secureSentinel()
	primary, err := s.choosePrimary()
	if err != nil {
		return s.stop(err)
	}
	s.primary = primary.addr
	if err := s.configureServer(primary); err != nil {
		return s.stop(err)
	}
	s.monitor(primary)
	if len(s.changes) > 0 {
		return s.plan
	}
	return s.stop(s.settle(primary))
}

func (s *setup) planUnlisted() plan {
	if s.hasOpenStray {
		return s.stop(refusef("redis.url does not list this host, but a Sentinel without a password listens here: remove it, as with `apt-get purge redis-sentinel`"))
	}
	for _, h := range s.hosts {
		if len(h.ips) == 0 {
			return s.stop(waitf("the name %s does not resolve, so it may be this host; add it to DNS or /etc/hosts on every host", h.name))
		}
	}
	primary, _ := s.findPrimary(s.want.name, s.monitoring())
	s.primary = primary.addr
	s.warnings = append(s.warnings, "redis.url does not list this host, so it uses Redis but does not run it")
	return s.plan
}

func (s *setup) checkSettings() error {
	const byHand = ": configure the servers yourself, as `peer help redis` and `peer help security` describe"
	switch want := s.want; {
	case want.usesTLS:
		return unsupported("this command does not set up TLS" + byHand)
	case want.usesUsers:
		return unsupported("this command does not set up ACL users" + byHand)
	case len(s.hosts) < 3:
		return unsupported("a failover needs three hosts: list at least that many in redis.url")
	case want.servers != len(s.hosts):
		return unsupported(fmt.Sprintf("redis.url lists %d hosts, but redis.majority_of is %d: make them agree on every host", len(s.hosts), want.servers))
	}
	return cmp.Or(checkPassword("redis.password_file", s.want.password), checkPassword("redis.sentinel_password_file", s.want.sentinelPassword))
}

// checkThisHost refuses a Redis or a Sentinel that belongs to somebody else, or could not keep locks.
func (s *setup) checkThisHost() error {
	for _, n := range []node{s.server, s.sentinel} {
		switch {
		case n.denied:
			return refusef("%s has refused the password (%v): correct the password files; if that server's own password is wrong, "+
				"stop it, correct `requirepass` in its configuration, and delete the line `user default`", n.label, n.err)
		case n.err != nil:
			return exit.WithCode(exit.Unavailable, fmt.Errorf("%s does not respond (%w): install and start redis-server and redis-sentinel", n.label, n.err))
		case n.checkVersion() != nil:
			return n.checkVersion()
		case n.info["config_file"] == "":
			return refusef("%s cannot save its settings: start it with a configuration file", n.label)
		case n.config["aclfile"] != "" || len(n.users) > 1 && !s.isMember():
			return refusef("%s has ACL users, which this command cannot copy to the other hosts: remove them, or configure the servers yourself", n.label)
		}
	}
	server, sentinel := s.server, s.sentinel
	foreign := slices.DeleteFunc(slices.Clone(sentinel.watched), s.isOwnMonitor)
	inUse := server.hasData() || server.clients > 0
	switch {
	case len(foreign) > 0:
		return refusef("%s already monitors %s: use another host, or run `SENTINEL REMOVE %[2]s` there if that is obsolete", sentinel.label, foreign[0])
	case s.ownIP == "":
		return waitf("this host's name leads to a loopback address, and no other name in redis.url has a route; add them to DNS or /etc/hosts")
	case !sentinel.listens:
		return refusef("%s does not listen at %s: remove `bind` from sentinel.conf and restart it, or check the firewall", sentinel.label, s.ownIP)
	case server.info["loading"] == "1":
		return waitf("%s is loading its data", server.label)
	case server.info["cluster_enabled"] == "1":
		return refusef("%s belongs to a Cluster: use a redis+cluster:// URL, or another host", server.label)
	case server.config["maxmemory-policy"] != "noeviction":
		return refusef("%s evicts keys, so it would lose locks: use another host, or set `maxmemory-policy noeviction` if it is not a cache", server.label)
	case inUse && !s.isMember() && !s.want.adopt:
		return refusef("%s has data or clients: to make it the primary, list this host first in redis.url, and pass --adopt; "+
			"its clients will then need the password, and must find it through Sentinel", server.label)
	}
	return nil
}

// isOwnMonitor reports whether this host's Sentinel monitors name for this command, or as an example.
func (s *setup) isOwnMonitor(name string) bool {
	isExample := name == exampleName && s.sentinel.hasExample
	return isExample || name == s.want.name && !s.sentinel.isOpen()
}

// isMember reports whether this host's Redis has been set up before, by this command or by hand.
func (s *setup) isMember() bool {
	isMonitored := s.sentinel.view.Master != nil
	return s.server.config["masterauth"] != "" && (s.server.config["appendfsync"] == "always" || isMonitored)
}

// checkOtherPasswords comes before any change, because a wrong password would lock this host's Sentinel.
func (s *setup) checkOtherPasswords() error {
	for _, h := range s.hosts {
		server := s.servers[h.serverAddr()]
		usesAnother := !slices.Contains([]string{"", s.want.password}, server.config["masterauth"])
		if h.sentinel.denied || server.denied || usesAnother {
			return refusef("%s uses another password: copy its password files here, or give all hosts the same one with `peer redis password`", h.name)
		}
	}
	return nil
}

// secureSentinel comes first, because the packaged Sentinel listens on every address.
func (s *setup) secureSentinel() {
	if s.sentinel.isOpen() {
		password := s.want.sentinelPassword
		s.change(s.sentinel, "require the password", command{"SENTINEL", "CONFIG", "SET", "sentinel-pass", password}, acceptOnly(password))
	}
	if s.sentinel.hasExample {
		s.change(s.sentinel, "stop monitoring the package's example", command{"SENTINEL", "REMOVE", exampleName})
	}
}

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

// checkFirst requires proof that no cluster exists. Silence is no proof.
func (s *setup) checkFirst() error {
	first := s.hosts[0]
	if !first.isLocal && s.server.hasData() && !s.isMember() {
		return refusef("%s has data, so it must become the primary: list this host first in redis.url on every host", s.server.label)
	}
	if !first.isLocal {
		return waitf("there is no primary yet; run this command on %s too", first.name)
	}
	for _, h := range s.hosts {
		server := s.servers[h.serverAddr()]
		switch {
		case h.sentinel.err != nil:
			return waitf("%s does not respond (%v), and may know a primary; install and start it, and check the firewall and its name", h.sentinel.label, h.sentinel.err)
		case server.info["role"] == "slave":
			return refusef("%s is a replica of %s, which no Sentinel monitors: list that host first in redis.url and run this command there, "+
				"or run `REPLICAOF NO ONE` if it is gone", server.label, server.info["master_host"])
		case !h.isLocal && server.hasData():
			return refusef("%s has data: list that host first in redis.url and run this command there, or run FLUSHALL there if the data is obsolete", server.label)
		}
	}
	return nil
}

// checkJoining returns why this host's Redis must not become a replica of primary yet.
func (s *setup) checkJoining(primary node) error {
	isKnown := slices.ContainsFunc(s.knownReplicas(), func(r sentinelview.Instance) bool { return r["ip"] == s.ownIP })
	switch {
	case s.server.hasData() && s.isMember() && isKnown:
		return waitf("Sentinel has not yet made %s a replica of %s", s.server.label, primary.addr)
	case s.server.hasData():
		return refusef("%s has data, which it would lose as a replica of %s: if that data is obsolete, run `REPLICAOF NO ONE` and FLUSHALL here",
			s.server.label, primary.addr)
	case !s.isListed(sentinelview.Instance{"ip": hostOf(primary.addr), "runid": primary.info["run_id"]}):
		return refusef("redis.url does not list the primary %s, so this server would be one too many: run `peer redis switch` there, and turn it off", primary.addr)
	}
	if len(primary.users) > 1 {
		s.warnings = append(s.warnings, "the primary has ACL users, which Redis does not replicate: create them on this host too")
	}
	return s.checkNoExtraReplica(primary)
}

func (s *setup) checkNoExtraReplica(primary node) error {
	for _, replica := range primary.replicas() {
		isListed := s.isListed(replica) || slices.ContainsFunc(s.knownReplicas(), func(known sentinelview.Instance) bool {
			return known.Addr() == replica.Addr() && s.isListed(known)
		})
		if !isListed {
			return waitf("the primary has a replica at %s, which redis.url does not list, so there would be one server too many; "+
				"turn it off, after which the primary forgets it within a minute", replica["ip"])
		}
	}
	return nil
}

// isListed reports whether a server is on a host in the URL.
func (s *setup) isListed(server sentinelview.Instance) bool {
	return server["ip"] == s.ownIP || slices.ContainsFunc(s.hosts, func(h host) bool {
		sameProcess := server["runid"] != "" && server["runid"] == s.servers[h.serverAddr()].info["run_id"]
		return sameProcess || server["ip"] == h.name || slices.Contains(h.ips, server["ip"])
	})
}

// configureServer plans the changes of this host's Redis. The network comes last, so that nobody ever
// sees it without a password, or as an empty primary.
func (s *setup) configureServer(primary node) error {
	server, config := s.server, s.server.config
	earlier := len(s.changes)
	if config["appendonly"] != "yes" {
		// This must not be saved before the file is complete, or a restart would lose the data. The next
		// change saves it, and stays due until then.
		s.changes = append(s.changes, Change{
			Server: server.label, Summary: "turn on the append-only file", target: server.endpoint,
			commands: []command{{"CONFIG", "SET", "appendfsync", "everysec"}, {"CONFIG", "SET", "appendonly", "yes"}},
		})
	}
	if config["appendonly"] != "yes" || config["appendfsync"] != "always" {
		s.change(server, "save every write to disk", command{"CONFIG", "SET", "appendfsync", "always"})
	}
	if server.isOpen() || config["masterauth"] == "" {
		commands := []command{{"CONFIG", "SET", "masterauth", s.want.password}}
		if server.isOpen() {
			commands = append(commands, command{"CONFIG", "SET", "requirepass", s.want.password}, acceptOnly(s.want.password))
		}
		s.change(server, "require and use the password", commands...)
	}
	if !s.isSelf(primary) && !server.follows(primary.addr) {
		s.change(server, "follow the primary at "+primary.addr, command{"REPLICAOF", hostOf(primary.addr), portOf(primary.addr)})
	}
	if !server.listens {
		// Redis forks when a sync ends. A child that has just begun still holds the port, so Redis could bind
		// neither its new addresses nor its old ones.
		if server.follows(primary.addr) && !server.isConnected() && len(s.changes) == earlier {
			return waitf("%s is copying the data of the primary at %s; if this lasts, check its log and the firewall", server.label, primary.addr)
		}
		s.change(server, "listen on all addresses", command{"CONFIG", "SET", "bind", "* -::*"})
	}
	info := server.info
	isWritten := info["aof_rewrite_in_progress"] == "0" && info["aof_rewrite_scheduled"] == "0" && info["aof_last_bgrewrite_status"] == "ok"
	if len(s.changes) > earlier && config["appendonly"] == "yes" && !isWritten {
		s.changes = s.changes[:earlier]
		return waitf("%s is writing its append-only file; if this lasts, check its log and its disk", server.label)
	}
	return nil
}

// monitor plans the changes of this host's Sentinel, other than its password.
func (s *setup) monitor(primary node) {
	name, view := s.want.name, s.sentinel.view
	login := command{"SENTINEL", "SET", name, "auth-pass", s.want.password}
	monitor := []command{
		{"SENTINEL", "MONITOR", name, hostOf(primary.addr), portOf(primary.addr), len(s.hosts)/2 + 1},
		login,
		{"SENTINEL", "SET", name, "down-after-milliseconds", 5000, "failover-timeout", 10000},
	}
	isDown := view.Master.HasAnyFlag("s_down")
	switch {
	case view.Master == nil:
		s.change(s.sentinel, "monitor the primary at "+primary.addr, monitor...)
	case isDown && view.Primary == primary.addr: // Sentinel does not reveal the password that it has
		s.change(s.sentinel, "log in to the primary with the password", login)
	case isDown && view.Master["runid"] == "": // it has never reached that address
		s.change(s.sentinel, "monitor "+primary.addr+" instead of "+view.Primary, append([]command{{"SENTINEL", "REMOVE", name}}, monitor...)...)
	}
}
