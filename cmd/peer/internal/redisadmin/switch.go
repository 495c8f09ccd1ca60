package redisadmin

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/internal/sentinelview"
)

// Switch makes sure that this host does not run the primary.
func (a *Admin) Switch(ctx context.Context) (Result, error) {
	sc := scope{servers: a.localServerAddrs(ctx), inspect: inspectForSwitch}
	return a.reconcile(ctx, func(done []Change) plan { return planSwitch(a.survey(ctx, sc), a.want, len(done) > 0) })
}

// localServerAddrs returns a function that lists where this host may run a replica. The primary's port on
// loopback is among them, because behind NAT the Sentinels know this host by an address that it lacks.
func (a *Admin) localServerAddrs(ctx context.Context) func(report) []string {
	return func(r report) []string {
		addrs := slices.DeleteFunc(knownReplicaAddrs(r), func(addr string) bool {
			_, isLocal := a.locate(ctx, hostOf(addr))
			return !isLocal
		})
		for _, s := range r.monitoring() {
			addrs = append(addrs, net.JoinHostPort("127.0.0.1", portOf(s.view.Primary)))
		}
		return addrs
	}
}

// inspectForSwitch finds the commands of a switch that n would refuse, without running any of them.
func inspectForSwitch(ctx context.Context, rdb *redis.Client, n *node) error {
	check := func(name string, c command) error {
		err := rdb.Do(ctx, c...).Err()
		if redis.IsPermissionError(err) || redis.HasErrorPrefix(err, "unknown command") {
			n.lacks = append(n.lacks, name)
		}
		return err
	}
	if n.isSentinel {
		_ = check("SENTINEL FAILOVER", command{"SENTINEL", "FAILOVER", "no such primary"}) // names have no spaces
		return nil
	}
	if !n.isLocal || !n.isPrimary() {
		return nil
	}
	// A proxy or a tunnel on loopback may lead to another host.
	client, _ := rdb.Do(ctx, "CLIENT", "INFO").Text()
	if hostOf(n.addr) == "127.0.0.1" && strings.Contains(client, " laddr=") && !strings.Contains(client, " laddr=127.") {
		n.isLocal = false
		return nil
	}
	// Redis checks the rights when it queues a command, and drops the queue with the connection.
	if err := check("MULTI", command{"MULTI"}); err != nil {
		if len(n.lacks) > 0 {
			return nil
		}
		return err
	}
	_ = check("CLIENT PAUSE", pauseWrites)
	_ = check("CLIENT UNPAUSE", resumeWrites)
	_ = check("CLIENT KILL", dropClients)
	_ = check("REPLICAOF", command{"REPLICAOF", "NO", "ONE"})
	return nil
}

// planSwitch decides the next step of a switch. hasSwitched is true once this run has made a change.
func planSwitch(r report, want goal, hasSwitched bool) plan {
	var p plan
	primary, err := r.findPrimary(want.name, r.monitoring())
	if errors.Is(err, errNoPrimary) {
		err = r.explainNoPrimary(want.name)
	}
	if err != nil {
		return p.stop(err)
	}
	p.primary = primary.addr
	here, isHere := r.localCopyOf(primary)
	switch {
	case !isHere:
		return p.stop(p.finishSwitch(r, primary, hasSwitched))
	case hasSwitched && r.isAllLocal():
		p.warnings = append(p.warnings, "all servers run on this host, so the new primary does too")
		return p
	case hasSwitched:
		return p.stop(fmt.Errorf("the primary is on this host again, at %s: check the Sentinels' logs, and run this command again", primary.addr))
	}
	return p.stop(p.startSwitch(r, want, here))
}

func (r report) explainNoPrimary(name string) error {
	for _, h := range r.hosts {
		if h.sentinel.err != nil {
			return explainSilence(h.sentinel)
		}
	}
	return refusef("no Sentinel monitors %s: correct the name in redis.url, or run `peer redis setup`", name)
}

// localCopyOf returns server as this host reaches it directly, if it runs here.
func (r report) localCopyOf(server node) (node, bool) {
	if server.isLocal {
		return server, true
	}
	loopback := r.servers[net.JoinHostPort("127.0.0.1", portOf(server.addr))]
	return loopback, loopback.isLocal && loopback.err == nil && loopback.info["run_id"] == server.info["run_id"]
}

// isAllLocal reports whether every replica is on this host, as in a trial on one machine.
func (r report) isAllLocal() bool {
	return !slices.ContainsFunc(r.knownReplicas(), func(i sentinelview.Instance) bool { return !r.servers[i.Addr()].isLocal })
}

// startSwitch plans the handover from primary, which runs on this host.
func (p *plan) startSwitch(r report, want goal, primary node) error {
	if primary.err != nil {
		return explainMissingRights(primary, primary.err.Error())
	}
	if err := primary.checkVersion(); err != nil {
		return err
	}
	// Two runs at once must ask the same Sentinel, which then starts only one failover.
	sentinels := slices.DeleteFunc(r.monitoring(), func(s node) bool { return s.view.Master["runid"] != primary.info["run_id"] })
	sentinel := sentinels[0]
	for _, n := range []node{primary, sentinel} {
		if len(n.lacks) > 0 {
			return explainMissingRights(n, "it may not run "+strings.Join(n.lacks, ", "))
		}
	}
	isPromotable := func(i sentinelview.Instance) bool {
		return i.IsUp() && i["master-link-status"] == "ok" && i["slave-priority"] != "0"
	}
	if sentinel.view.Replicas != nil && !slices.ContainsFunc(sentinel.view.Replicas, isPromotable) {
		return waitf("%s knows no connected replica that it may promote; start one, or see `peer doctor`", sentinel.label)
	}
	if remaining := len(primary.respondingReplicas()); want.servers > 0 && remaining <= want.servers/2 {
		p.warnings = append(p.warnings, "too few other servers are connected, so locks will stop if you stop Redis on this host")
	}
	p.changes = append(p.changes, Change{
		Server: primary.label, Summary: "hand over to a replica",
		apply: func(ctx context.Context, a *Admin) (string, error) { return a.handOver(ctx, primary, sentinel) },
	})
	return nil
}

func explainMissingRights(n node, reason string) error {
	fix := "set PEER_REDIS_USERNAME and PEER_REDIS_PASSWORD_FILE to an administrator's"
	if n.isSentinel {
		fix = "set PEER_REDIS_SENTINEL_PASSWORD_FILE, and sentinel_username in PEER_REDIS_URL, to an administrator's"
	}
	return refusef("the user lacks the rights for a switch in %s (%s): %s", n.label, reason, fix)
}

// finishSwitch makes sure that a former primary on this host follows primary. An interrupted switch may
// have left it paused.
func (p *plan) finishSwitch(r report, primary node, hasSwitched bool) error {
	for _, replica := range r.knownReplicas() {
		server := r.servers[replica.Addr()]
		switch {
		case !server.isLocal || server.err != nil:
		case server.isPrimary() && len(server.lacks) > 0:
			return waitf("%s has been replaced, but Sentinel has not yet made it a replica", server.label)
		case server.isPrimary():
			p.changes = append(p.changes, Change{
				Server: server.label, Summary: "follow the new primary at " + primary.addr,
				apply: func(ctx context.Context, a *Admin) (string, error) { return a.demoteAt(ctx, server, primary.addr) },
			})
			return nil
		case hasSwitched && !server.isConnected():
			return waitf("%s is connecting to the new primary at %s; if this lasts, check its log and its `masterauth`", server.label, primary.addr)
		}
	}
	return nil
}
