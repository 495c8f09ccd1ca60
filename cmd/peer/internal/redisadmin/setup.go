package redisadmin

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
)

// Setup makes this host's Redis and Sentinel match the settings. adopt lets it take over a Redis in use.
func (a *admin) Setup(ctx context.Context, adopt bool) (Result, error) {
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
	if err := cmp.Or(s.checkSettings(), s.checkThisHost(), s.checkSentinelIDs(), s.checkOtherPasswords()); err != nil {
		if s.sentinel.isOpen() {
			s.warnings = append(s.warnings, s.sentinel.label+" has no password yet, so stop it if you do not continue")
		}
		return s.stop(err)
	}
	s.mustSave = []node{s.sentinel}
	s.warn(s.describeMixedVersions())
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
	s.removeLeftSafeguards(r, primary)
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
	const byHand = ": configure the servers yourself, as \"Sentinel with TLS or ACL users\" in `peer help redis` describes"
	switch want := s.want; {
	case want.usesTLS:
		return unsupported("this command does not set up TLS" + byHand)
	case want.usesUsers:
		return unsupported("this command does not set up ACL users" + byHand)
	case len(s.hosts) < 3:
		return unsupported("a failover needs three hosts: list at least that many in redis.url")
	case want.servers > 0 && want.servers != len(s.hosts):
		return unsupported(fmt.Sprintf("redis.url lists %d hosts, but locks count %d servers: set redis.majority_of to %[1]d on every host", len(s.hosts), want.servers))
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
		case redis.HasErrorPrefix(n.err, "unknown command"):
			return refusef("%s has disabled a command (%v): remove rename-command from its configuration", n.label, n.err)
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
		return refusef("%s has data or clients: %s; its clients will then need the password, and must find the primary through Sentinel",
			server.label, s.howToAdopt())
	}
	return nil
}

func (s *setup) howToAdopt() string {
	switch {
	case !s.server.isPrimary():
		return "to keep it as a replica, pass --adopt"
	case s.hosts[0].isLocal:
		return "to make it the primary, pass --adopt"
	}
	return "to make it the primary, list this host first in redis.url, and pass --adopt"
}

// checkSentinelIDs refuses Sentinels that share an ID, because each takes the other's messages for its own.
func (s *setup) checkSentinelIDs() error {
	owners := map[string]host{}
	for _, h := range s.hosts {
		if other, isTaken := owners[h.sentinel.id]; isTaken && h.sentinel.id != "" {
			return refusef("the Sentinels on %s and %s have the same ID, as after cloning a disk: on %[2]s, stop Sentinel, "+
				"delete the line `sentinel myid` from its configuration, and start it", other.name, h.name)
		}
		owners[h.sentinel.id] = h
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
			return refusef("%s uses another password than this host's files: if you are changing it, finish that first; "+
				"otherwise copy that host's password files here, or give all hosts the same one with `peer redis password`", h.name)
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

// After a restart, a primary has no majority until a replica has synced, and Redis delays that by
// repl-diskless-sync-delay seconds. With 0 or 1, a replica that can never finish a sync asks for one so often that
// it causes a pause.
const (
	defaultSyncDelay = "5"
	syncDelay        = "2"
)

// configureServer plans the changes of this host's Redis. The network comes last, so that nobody ever
// sees it without a password, or as an empty primary.
func (s *setup) configureServer(primary node) error {
	server, config := s.server, s.server.config
	earlier := len(s.changes)
	if config["appendonly"] != "yes" {
		// This must not be saved before the file is complete, or a restart would lose the data. The next
		// change saves it, and stays due until then.
		s.changes = append(s.changes, plannedChange{
			Server: server.label, Summary: "turn on the append-only file", target: server,
			commands: []command{{"CONFIG", "SET", "appendfsync", "everysec"}, {"CONFIG", "SET", "appendonly", "yes"}},
		})
	}
	if config["appendonly"] != "yes" || config["appendfsync"] != "always" {
		s.change(server, "save every write to disk", command{"CONFIG", "SET", "appendfsync", "always"})
	}
	if config["repl-diskless-sync-delay"] == defaultSyncDelay {
		s.change(server, "start a full sync after "+syncDelay+" seconds", command{"CONFIG", "SET", "repl-diskless-sync-delay", syncDelay})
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

func (s *setup) quorum() int { return len(s.hosts)/2 + 1 }

// monitor plans the changes of this host's Sentinel, other than its password.
func (s *setup) monitor(primary node) {
	name, view := s.want.name, s.sentinel.view
	login := command{"SENTINEL", "SET", name, "auth-pass", s.want.password}
	monitor := []command{
		{"SENTINEL", "MONITOR", name, hostOf(primary.addr), portOf(primary.addr), s.quorum()},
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
