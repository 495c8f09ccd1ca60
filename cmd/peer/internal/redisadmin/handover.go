package redisadmin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/base/redisconn"
)

const (
	// maxPause ends the pause of writes even if this process dies.
	maxPause = 30 * time.Second
	// catchUpTimeout is three of the reports that a replica sends every second.
	catchUpTimeout = 3 * time.Second
	// handOverPollInterval is the period of Sentinel's own timer.
	handOverPollInterval = 100 * time.Millisecond
	// A replica that has not answered after these times is judged by its reports to the primary. The second
	// applies while writes are paused.
	replicaTimeout       = time.Second
	pausedReplicaTimeout = 200 * time.Millisecond
)

var (
	pauseWrites  = command{"CLIENT", "PAUSE", maxPause.Milliseconds(), "WRITE"}
	resumeWrites = command{"CLIENT", "UNPAUSE"}
	dropClients  = command{"CLIENT", "KILL", "TYPE", "normal"}
	// A replica announces no expired keys, so subscribers must move to the new primary too.
	dropSubscribers = command{"CLIENT", "KILL", "TYPE", "pubsub"}
)

// A handover is one attempt to have a Sentinel replace the primary.
type handover struct {
	*Admin
	replication                  // the latest state before the failover
	server, leader *redis.Client // connected to the primary and to the Sentinel
	from           string        // the primary's address, as the Sentinel knows it
	pausedAt       int64         // the offset that all promotable replicas have reached in the pause, or 0
}

// handOver has sentinel replace primary. SENTINEL FAILOVER alone would lose locks, because the old
// primary keeps accepting writes. So its writes are paused until it has become a replica.
func (a *Admin) handOver(ctx context.Context, primary, sentinel node) (warnings []string, err error) {
	h := handover{Admin: a, replication: replication{primary: primary, sentinel: sentinel}, from: sentinel.view.Primary}
	if h.server, err = a.connectTo(ctx, primary); err != nil {
		return nil, err
	}
	defer h.server.Close()
	if h.leader, err = a.connectTo(ctx, sentinel); err != nil {
		return nil, err
	}
	defer h.leader.Close()
	if err := h.awaitReplicas(ctx); err != nil {
		return nil, err
	}

	var term *transfer
	var termErr error
	if a.want.servers > 0 {
		term, termErr = a.startTransfer(ctx, h.primary, h.responsiveReplicas())
	}
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	// Stopping halfway would leave every application's writes paused.
	addr, warnings, err := h.replacePrimary(context.WithoutCancel(ctx), term != nil)
	if err != nil {
		return warnings, err
	}
	if term != nil {
		termErr = term.finish(ctx, addr)
	}
	if termErr != nil {
		warnings = append(warnings, describePause(termErr))
	}
	return warnings, nil
}

// replacePrimary returns the address of the new primary, once the old one follows it.
func (h *handover) replacePrimary(ctx context.Context, withoutPings bool) (addr string, warnings []string, err error) {
	h.cfg.OnWait("writes are paused while " + h.sentinel.label + " promotes a replica")
	if withoutPings {
		suspendPings(ctx, h.server)
		defer resumePings(ctx, h.server) // for an abort; a demotion resumes them, and drops this connection
	}
	deadline := time.Now().Add(maxPause - 2*time.Second)
	if err := h.startFailover(ctx); err != nil {
		return "", nil, h.abort(ctx, err)
	}
	if addr, err = h.awaitSuccessor(ctx, deadline); err != nil {
		return "", nil, err
	}
	old, warnings, err := h.demoteAt(ctx, h.primary, addr)
	if err != nil {
		return addr, warnings, err
	}
	successor := h.ask(ctx, scope{}, endpoint{addr: addr, password: h.want.password})
	switch {
	case successor.err == nil:
		err = checkNothingLost(old, successor, h.pausedAt)
	case !h.hasReached(addr, h.pausedAt):
		err = lostWrites(successor, fmt.Sprintf("it was not in sync, and does not respond (%v)", successor.err))
	}
	return addr, warnings, err
}

// responsiveReplicas returns the replicas that have answered the last refresh. No other is asked again, so that
// a silent one delays neither the writes nor the locks.
func (h *handover) responsiveReplicas() []string {
	return slices.DeleteFunc(slices.Collect(maps.Keys(h.replicas)), func(addr string) bool { return !h.hasAnswered(addr) })
}

func (a *Admin) connectTo(ctx context.Context, n node) (*redis.Client, error) {
	rdb, err := a.connect(ctx, n.endpoint)
	if err != nil {
		return nil, exit.WithCode(exit.Unavailable, fmt.Errorf("connect to %s: %w", n.label, err))
	}
	return rdb, nil
}

// refresh asks the primary, the replicas at addrs, and last of all the Sentinel.
func (h *handover) refresh(ctx context.Context, addrs []string, timeout time.Duration) error {
	info, err := readInfo(ctx, h.server)
	if err != nil {
		return fmt.Errorf("ask %s: %w", h.primary.label, err)
	}
	if info["role"] == "master" { // otherwise another run has already demoted it
		h.primary.info = info
	}
	bounded, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	h.replicas = h.askServers(bounded, scope{}, addrs)
	if h.sentinel.view, err = redisconn.AskSentinel(ctx, h.leader, h.want.name); err != nil {
		return fmt.Errorf("ask %s: %w", h.sentinel.label, err)
	}
	return nil
}

// isUnderWay reports whether the Sentinel has begun or completed a failover.
func (h *handover) isUnderWay() bool {
	return h.sentinel.view.Master.HasAnyFlag("failover_in_progress") || h.sentinel.view.Primary != h.from
}

// awaitReplicas comes before the pause, so that a replica that lags delays no write. It returns a waitError
// unless each promotable replica soon has the writes that the primary has now.
func (h *handover) awaitReplicas(ctx context.Context) error {
	var written int64
	for deadline := time.Now().Add(catchUpTimeout); ; time.Sleep(handOverPollInterval) {
		if err := h.refresh(ctx, h.addrs(), replicaTimeout); err != nil {
			return waitf("failed to %v", err) // another run may have dropped the connection
		}
		if h.isUnderWay() {
			return waitf("%s is replacing the primary", h.sentinel.label)
		}
		if written == 0 {
			written = h.primary.number("master_repl_offset")
		}
		if err := h.checkCaughtUp(written); err == nil || time.Now().After(deadline) {
			return err
		}
	}
}

// startFailover pauses the writes, and starts the failover once each promotable replica has them all.
func (h *handover) startFailover(ctx context.Context) error {
	if err := send(ctx, h.server, pauseWrites); err != nil {
		return fmt.Errorf("pause the writes of %s: %w", h.primary.label, err)
	}
	responsive := h.responsiveReplicas()
	for deadline := time.Now().Add(catchUpTimeout); ; time.Sleep(handOverPollInterval) {
		if err := h.refresh(ctx, responsive, pausedReplicaTimeout); err != nil {
			return err
		}
		if h.isUnderWay() { // another run has started it, and needs the pause too
			return nil
		}
		written := h.primary.number("master_repl_offset")
		err := h.checkCaughtUp(written)
		if err == nil {
			h.pausedAt = written
			break
		}
		if time.Now().After(deadline) {
			return errors.New(err.Error()) // not a waitError, because another attempt would pause the writes again
		}
	}
	err := send(ctx, h.leader, command{"SENTINEL", "FAILOVER", h.want.name})
	if isReply(err) && !redis.HasErrorPrefix(err, "INPROG") {
		return fmt.Errorf("%s has refused the failover (%w); `peer doctor` checks the replicas", h.sentinel.label, err)
	}
	return nil
}

func (h *handover) abort(ctx context.Context, reason error) error {
	return errors.Join(fmt.Errorf("the primary has not moved: %w", reason), send(ctx, h.server, resumeWrites))
}

// awaitSuccessor returns the address of the replica that the Sentinel has promoted. The old primary must not
// be demoted before then: if that replica died unseen, the Sentinels would be left without a primary.
func (h *handover) awaitSuccessor(ctx context.Context, deadline time.Time) (addr string, err error) {
	for ; time.Now().Before(deadline); time.Sleep(handOverPollInterval) {
		view, err := redisconn.AskSentinel(ctx, h.leader, h.want.name)
		switch {
		case err != nil || view.Master == nil: // it may still switch, so the pause must run out
			return "", exit.WithCode(exit.Unavailable, fmt.Errorf(
				"%s has stopped responding, so writes stay paused for up to %v: run this command again", h.sentinel.label, maxPause))
		case view.Primary != h.from:
			return view.Primary, nil
		case !view.Master.HasAnyFlag("failover_in_progress"):
			return "", h.abort(ctx, fmt.Errorf("%s has aborted the failover; check its log", h.sentinel.label))
		}
	}
	return "", exit.WithCode(exit.Timeout, fmt.Errorf(
		"%s has promoted no replica in %v, but may still do so, which can lose locks: check its log, and run this command again", h.sentinel.label, maxPause))
}
