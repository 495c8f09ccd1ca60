package redisadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/base/sentinelview"
)

// Switch makes sure that this host does not run the primary. With untilSafe, it first waits until locks would
// keep working without this host. Otherwise it fails afterwards if they would not.
func (a *admin) Switch(ctx context.Context, untilSafe bool) (Result, error) {
	a.want.untilSafe = untilSafe
	sc := scope{servers: a.serversForSwitch(ctx), inspect: inspectForSwitch}
	var last plan
	result, err := a.reconcile(ctx, func(done []Change) plan {
		hasSwitched := slices.ContainsFunc(done, func(c Change) bool { return c.isSwitch })
		last = planSwitch(a.survey(ctx, sc), a.want, hasSwitched)
		return last
	})
	if err == nil && last.needsThisHost && !a.cfg.DryRun {
		err = exit.WithCode(exit.Timeout, errors.New("do not stop this host yet; with --until-safe, this command waits until you can"))
	}
	return result, err
}

// serversForSwitch returns a function that lists the replicas that are up, and where this host may run one.
// The primary's port on loopback is among them, because behind NAT the Sentinels know this host by an address
// that it lacks.
func (a *admin) serversForSwitch(ctx context.Context) func(report) []string {
	return func(r report) (addrs []string) {
		for _, replica := range r.knownReplicas() {
			if _, isLocal := a.locate(ctx, replica["ip"]); isLocal || replica.IsUp() {
				addrs = append(addrs, replica.Addr())
			}
		}
		for _, s := range r.monitoring() {
			addrs = append(addrs, loopbackOf(s.view.Primary))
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
		n.info, _ = readInfo(ctx, rdb)                                                     // it only shows TILT, so a user without that right can still switch
		return nil
	}
	n.config = rdb.ConfigGet(ctx, replicationSettings).Val() // a switch also works without that right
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

// planSwitch decides the next step of a switch. hasSwitched is true once this run has demoted a primary.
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
	p.warn(r.describeMixedVersions())
	here, isHere := r.localCopyOf(primary)
	if primary.denied && want.untilSafe {
		return p.stop(explainMissingRights(primary, primary.err.Error()))
	}
	shortage := r.describeShortage(primary, want)
	if shortage != "" && want.untilSafe {
		return p.stop(waitf("%s; `peer doctor` names what is missing", shortage))
	}
	if shortage != "" {
		p.warn(shortage)
		p.needsThisHost = !isHere || !r.isAllLocal() // a trial on one machine could never succeed
	}
	switch {
	case !isHere:
		return p.stop(p.finishSwitch(r, primary, hasSwitched))
	case hasSwitched && r.isAllLocal():
		p.warn("all servers run on this host, so the new primary does too")
		return p
	case hasSwitched:
		return p.stop(fmt.Errorf("the primary is on this host again, at %s: check the Sentinels' logs, and run this command again", primary.addr))
	}
	return p.stop(p.startSwitch(r, here))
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
	loopback := r.servers[loopbackOf(server.addr)]
	return loopback, loopback.isLocal && loopback.err == nil && loopback.info["run_id"] == server.info["run_id"]
}

// isAllLocal reports whether every replica is on this host, as in a trial on one machine.
func (r report) isAllLocal() bool {
	return !slices.ContainsFunc(r.knownReplicas(), func(i sentinelview.Instance) bool { return !r.servers[i.Addr()].isLocal })
}

// startSwitch plans the handover from primary, which runs on this host.
func (p *plan) startSwitch(r report, primary node) error {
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
	if sentinel.info["sentinel_tilt"] == "1" { // it would accept the failover, and leave the writes paused
		return waitf("%s was stalled or its clock has jumped, so it starts no failover for 30 seconds (TILT)", sentinel.label)
	}
	state := replication{primary: primary, sentinel: sentinel, replicas: r.servers}
	if err := cmp.Or(checkLastFailover(sentinels), state.checkCaughtUp(0)); err != nil {
		return err
	}
	p.changes = append(p.changes, plannedChange{
		Server: primary.label, Summary: "hand over to a replica", isSwitch: true,
		apply: func(ctx context.Context, a *admin) ([]string, error) { return a.handOver(ctx, primary, sentinels) },
	})
	return nil
}

// failoverInterval is the time between two failovers that exclusive locks require.
const failoverInterval = 10 * time.Second

// checkLastFailover returns a waitError until the last failover is failoverInterval old. sentinels all name
// the current primary.
func checkLastFailover(sentinels []node) error {
	epoch := newestEpoch(sentinels)
	if epoch == 0 { // there has been none
		return nil
	}
	// A Sentinel restarts this time when it learns of a failover, but also when it starts. So the highest counts.
	var age time.Duration
	for _, s := range sentinels {
		if s.view.Master.Number("config-epoch") == epoch {
			age = max(age, s.view.Master.Millis("role-reported-time"))
		}
		// A Sentinel that has yet to see the former primary as a replica would undo its promotion at once.
		if slices.ContainsFunc(s.view.Replicas, func(i sentinelview.Instance) bool { return i.IsUp() && i["role-reported"] == "master" }) {
			return waitf("%s has not yet seen the former primary become a replica", s.label)
		}
	}
	if age < failoverInterval {
		return waitf("the last failover was less than %v ago", failoverInterval)
	}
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
			p.changes = append(p.changes, plannedChange{
				Server: server.label, Summary: "follow the new primary at " + primary.addr, isSwitch: true,
				apply: func(ctx context.Context, a *admin) ([]string, error) { return a.completeSwitch(ctx, server, primary) },
			})
			return nil
		case hasSwitched && !server.isConnected():
			return waitf("%s is connecting to the new primary at %s; if this lasts, check its log and its `masterauth`", server.label, primary.addr)
		}
	}
	p.removeLeftSafeguards(r, primary)
	return nil
}
