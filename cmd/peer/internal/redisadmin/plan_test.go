package redisadmin

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/base/sentinelview"
)

// A site describes the hosts a, b and c, at 10.0.0.1 to 10.0.0.3, for a test of a plan.
type site struct {
	here      string // the host that runs the command
	server    map[string]*node
	sentinel  map[string]*node
	want      goal
	openStray bool
}

var (
	siteHosts   = []string{"a", "b", "c"}
	errSilent   = errors.New("i/o timeout")
	errRefused  = errors.New("connection refused")
	errPassword = errors.New("WRONGPASS")
)

func ipOf(host string) string { return fmt.Sprint("10.0.0.", host[0]-'a'+1) }

func usersWith(passwords ...string) []string {
	rules := []string{"user default on"}
	for _, password := range passwords {
		rules = append(rules, hashRule(password))
	}
	return []string{strings.Join(rules, " ")}
}

var openUsers = []string{"user default on nopass ~* +@all"}

// freshSite has the packages on each host.
func freshSite(here string) *site {
	s := &site{
		here: here, server: map[string]*node{}, sentinel: map[string]*node{},
		want: goal{name: exampleName, servers: 3, password: "old", sentinelPassword: "old"},
	}
	for _, h := range siteHosts {
		s.reinstall(h)
	}
	return s
}

func (s *site) reinstall(h string) {
	s.server[h] = &node{
		users: openUsers, config: map[string]string{"maxmemory-policy": "noeviction", "appendonly": "no", "appendfsync": "everysec", "repl-diskless-sync-delay": "5"},
		info: map[string]string{
			"redis_version": "7.0.15", "config_file": "redis.conf", "run_id": "new-" + h, "role": "master", "master_replid": "new-" + h,
			"aof_rewrite_in_progress": "0", "aof_rewrite_scheduled": "0", "aof_last_bgrewrite_status": "ok",
		},
	}
	if h != s.here { // it listens only on loopback
		s.server[h] = &node{err: errRefused}
	}
	s.sentinel[h] = &node{
		users: openUsers, id: "new-" + h, watched: []string{exampleName}, hasExample: true, listens: true, config: map[string]string{},
		info: map[string]string{"redis_version": "7.0.15", "config_file": "sentinel.conf"},
	}
}

func instanceOf(h, port string) sentinelview.Instance {
	return sentinelview.Instance{"name": exampleName, "ip": ipOf(h), "port": port, "runid": h, "master-link-status": "ok", "down-after-milliseconds": "5000"}
}

// runningSite has the primary on a, and data.
func runningSite(here string) *site {
	s := freshSite(here)
	for _, h := range siteHosts {
		server := freshSite(h).server[h]
		server.users = usersWith("old")
		server.listens = true
		server.config = map[string]string{"maxmemory-policy": "noeviction", "appendonly": "yes", "appendfsync": "always", "masterauth": "old"}
		server.info["run_id"] = h
		server.info["master_replid"] = "first"
		server.info["db0"] = "keys=1"
		s.server[h] = server
		sentinel := s.sentinel[h]
		sentinel.users = usersWith("old")
		sentinel.id = h
		sentinel.hasExample = false
		sentinel.view = sentinelview.View{Primary: "10.0.0.1:6379", Master: instanceOf("a", redisPort)}
		for _, other := range siteHosts {
			if other != h {
				sentinel.view.Others = append(sentinel.view.Others, instanceOf(other, "26379"))
			}
		}
		sentinel.view.Replicas = []sentinelview.Instance{instanceOf("b", redisPort), instanceOf("c", redisPort)}
	}
	for i, h := range siteHosts[1:] {
		s.server["a"].info[fmt.Sprint("slave", i)] = "ip=" + ipOf(h) + ",port=6379,state=online,offset=1,lag=0"
		info := s.server[h].info
		info["role"] = "slave"
		info["master_host"] = "10.0.0.1"
		info["master_port"] = redisPort
		info["master_link_status"] = "up"
	}
	return s
}

func (s *site) turnOff(h string) {
	s.server[h] = &node{err: errSilent}
	s.sentinel[h] = &node{err: errSilent}
}

func (s *site) eachSentinel(change func(*node)) {
	for _, n := range s.sentinel {
		change(n)
	}
}

func (s *site) eachNode(change func(*node)) {
	s.eachSentinel(change)
	for _, n := range s.server {
		change(n)
	}
}

func (s *site) report() report {
	r := report{servers: map[string]node{}, ownIP: ipOf(s.here), hasOpenStray: s.openStray}
	for _, h := range siteHosts {
		server, sentinel := *s.server[h], *s.sentinel[h]
		server.addr = ipOf(h) + ":6379"
		server.label = "redis-" + h
		server.isLocal = h == s.here
		sentinel.label = "sentinel-" + h
		sentinel.isSentinel = true
		r.servers[server.addr] = server
		r.hosts = append(r.hosts, host{name: ipOf(h), ips: []string{ipOf(h)}, isLocal: h == s.here, sentinel: sentinel})
	}
	return r
}

// describe returns a line for each change and warning of p, and one for its wait, its error or its end.
func describe(p plan) string {
	var lines []string
	for _, c := range p.changes {
		lines = append(lines, c.Server+": "+c.Summary)
	}
	for _, w := range p.warnings {
		lines = append(lines, "warning: "+w)
	}
	code, _ := exit.CodeOf(p.err)
	switch {
	case p.err != nil:
		lines = append(lines, fmt.Sprintf("exit %d: %v", code, p.err))
	case p.wait != "":
		lines = append(lines, "wait: "+p.wait)
	case len(p.changes) == 0:
		lines = append(lines, "done: "+p.primary)
	}
	return strings.Join(lines, "\n")
}

// A planCase changes a site. Each line of the plan must begin with the line of want in the same place.
type planCase struct {
	site   *site
	change func(*site)
	want   []string
}

func checkPlans(t *testing.T, decide func(*site) plan, cases map[string]planCase) {
	for name, tt := range cases {
		t.Run(name, func(t *testing.T) {
			if tt.change != nil {
				tt.change(tt.site)
			}
			got := describe(decide(tt.site))
			if !slices.EqualFunc(strings.Split(got, "\n"), tt.want, strings.HasPrefix) {
				t.Errorf("the plan is\n%s\nwant lines that begin with\n%s", got, strings.Join(tt.want, "\n"))
			}
		})
	}
}
