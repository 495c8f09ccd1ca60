package redisadmin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/redisconn"
	"github.com/peerhq/peer/internal/sentinelview"
)

const (
	// maxPause ends the pause of writes even if this process dies.
	maxPause = 30 * time.Second
	// catchUpTimeout is three of the reports that a replica sends every second.
	catchUpTimeout = 3 * time.Second
	// handOverPollInterval is the period of Sentinel's own timer.
	handOverPollInterval = 100 * time.Millisecond
)

var (
	pauseWrites  = command{"CLIENT", "PAUSE", maxPause.Milliseconds(), "WRITE"}
	resumeWrites = command{"CLIENT", "UNPAUSE"}
	dropClients  = command{"CLIENT", "KILL", "TYPE", "normal"}
)

// handOver has sentinel replace primary. SENTINEL FAILOVER alone would lose locks, because the old
// primary keeps accepting writes. So its writes are paused until it has become a replica.
func (a *Admin) handOver(ctx context.Context, primary, sentinel node) (warning string, err error) {
	ctx = context.WithoutCancel(ctx) // stopping halfway would leave every application's writes paused
	server, err := a.connect(ctx, primary.endpoint)
	if err != nil {
		return "", exit.WithCode(exit.Unavailable, fmt.Errorf("connect to %s: %w", primary.label, err))
	}
	defer server.Close()
	leader, err := a.connect(ctx, sentinel.endpoint)
	if err != nil {
		return "", exit.WithCode(exit.Unavailable, fmt.Errorf("connect to %s: %w", sentinel.label, err))
	}
	defer leader.Close()
	abort := func(reason error) (string, error) {
		return "", errors.Join(fmt.Errorf("the primary has not moved: %w", reason), send(ctx, server, resumeWrites))
	}

	a.cfg.OnWait("writes are paused while " + sentinel.label + " promotes a replica")
	deadline := time.Now().Add(maxPause - 2*time.Second)
	if err := send(ctx, server, pauseWrites); err != nil {
		return abort(fmt.Errorf("pause the writes of %s: %w", primary.label, err))
	}
	lagErr := awaitReplicas(ctx, server)
	view, err := redisconn.AskSentinel(ctx, leader, a.want.name)
	isUnderWay := view.Master.HasAnyFlag("failover_in_progress") || view.Primary != sentinel.view.Primary
	switch {
	case err != nil:
		return abort(fmt.Errorf("ask %s: %w", sentinel.label, err))
	case isUnderWay: // another run has started the failover, and needs the pause too
	case lagErr != nil:
		return abort(lagErr)
	default:
		err := send(ctx, leader, command{"SENTINEL", "FAILOVER", a.want.name})
		_, isRefusal := errors.AsType[redis.Error](err)
		if isRefusal && !redis.HasErrorPrefix(err, "INPROG") {
			return abort(fmt.Errorf("%s has refused the failover (%w); `peer doctor` checks the replicas", sentinel.label, err))
		}
	}
	for ; time.Now().Before(deadline); time.Sleep(handOverPollInterval) {
		view, err := redisconn.AskSentinel(ctx, leader, a.want.name)
		switch {
		case err != nil || view.Master == nil: // it may still switch, so the pause must run out
			return "", exit.WithCode(exit.Unavailable, fmt.Errorf(
				"%s has stopped responding, so writes stay paused for up to %v: run this command again", sentinel.label, maxPause))
		case view.Primary != sentinel.view.Primary:
			return a.demoteAt(ctx, primary, view.Primary)
		case !view.Master.HasAnyFlag("failover_in_progress"):
			return abort(fmt.Errorf("%s has aborted the failover; check its log", sentinel.label))
		}
	}
	return "", exit.WithCode(exit.Timeout, fmt.Errorf(
		"%s has promoted no replica in %v, but may still do so, which can lose locks: check its log, and run this command again", sentinel.label, maxPause))
}

// respondingReplicas returns the replicas of n that Sentinel still counts as alive.
func (n node) respondingReplicas() []sentinelview.Instance {
	return slices.DeleteFunc(n.replicas(), func(r sentinelview.Instance) bool { return r["state"] != "online" || r.Number("lag") > 5 })
}

// awaitReplicas waits until each replica that Sentinel might promote has all writes of a paused server.
func awaitReplicas(ctx context.Context, server *redis.Client) error {
	for deadline := time.Now().Add(catchUpTimeout); ; time.Sleep(handOverPollInterval) {
		info, err := readInfo(ctx, server)
		if err != nil {
			return err
		}
		written := sentinelview.Instance(info).Number("master_repl_offset")
		replicas := node{info: info}.respondingReplicas()
		// A replica that has never reported an offset is still loading, and is no candidate.
		i := slices.IndexFunc(replicas, func(r sentinelview.Instance) bool { return r["offset"] != "0" && r.Number("offset") < written })
		if i < 0 {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("the replica at %s has not caught up in %v: check its load and its network, and run this command again", replicas[i].Addr(), catchUpTimeout)
		}
	}
}

// demoteAt is demote on a new connection. It tries twice, because another run that demotes n at the same
// time drops all clients once.
func (a *Admin) demoteAt(ctx context.Context, n node, primary string) (warning string, err error) {
	ctx = context.WithoutCancel(ctx)
	try := func() (string, error) {
		server, err := a.connect(ctx, n.endpoint)
		if err != nil {
			return "", exit.WithCode(exit.Unavailable, fmt.Errorf("connect to %s: %w", n.label, err))
		}
		defer server.Close()
		return demote(ctx, server, n.label, primary)
	}
	if warning, err := try(); err == nil {
		return warning, nil
	}
	return try()
}

// demote makes server a replica of primary. Only then does it drop the clients, and end the pause.
func demote(ctx context.Context, server *redis.Client, label, primary string) (warning string, err error) {
	if err := send(ctx, server, command{"REPLICAOF", hostOf(primary), portOf(primary)}); err != nil {
		return "", fmt.Errorf("%s has been replaced, but does not follow %s (%w): run this command again", label, primary, err)
	}
	pipe := server.Pipeline()
	pipe.Do(ctx, dropClients...)
	resumed := pipe.Do(ctx, resumeWrites...)
	saved := pipe.ConfigRewrite(ctx)
	_, _ = pipe.Exec(ctx) // each command has its own result
	if resumed.Err() == nil && saved.Err() != nil {
		return fmt.Sprintf("%s has not saved its new role (%v), and would restart as a second primary: add `replicaof %s %s` to its configuration",
			label, saved.Err(), hostOf(primary), portOf(primary)), nil
	}
	return "", resumed.Err()
}
