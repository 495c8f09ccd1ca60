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
	// The deadlines count from the start of the pause. The failover is requested by the first or never, and is
	// cancelled at the second, so that no replica is promoted once the pause has run out. The third gives the
	// Sentinels time to hear from the primary again.
	requestDeadline   = 10 * time.Second
	promotionDeadline = maxPause - 5*time.Second
	outcomeDeadline   = maxPause + 3*time.Second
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
	*admin
	replication                  // the latest state before the failover
	server, leader *redis.Client // connected to the primary and to the Sentinel
	sentinels      []node        // all that named the primary before the handover
	pauseBegan     time.Time     // no later than in Redis
	pausedAt       int64         // the offset that all promotable replicas have reached in the pause, or 0
	hasRequested   bool          // the Sentinel may have begun a failover
}

// handOver has the first of sentinels replace primary. SENTINEL FAILOVER alone would lose locks, because the old
// primary keeps accepting writes. So its writes are paused until it has become a replica. If the pause runs out
// first, the safeguards take its place.
func (a *admin) handOver(ctx context.Context, primary node, sentinels []node) (warnings []string, err error) {
	h := handover{admin: a, primary: primary, sentinel: sentinels[0], sentinels: sentinels}
	if h.server, err = a.connectTo(ctx, primary); err != nil {
		return nil, err
	}
	defer h.server.Close()
	if h.leader, err = a.connectTo(ctx, h.sentinel); err != nil {
		return nil, err
	}
	defer h.leader.Close()
	if err := h.awaitReplicas(ctx); err != nil {
		return nil, err
	}

	if h.cfg.StartGuard != nil {
		if dismiss, err := h.cfg.StartGuard(); err != nil {
			warnings = append(warnings, fmt.Sprintf("failed to start a guard (%v), so a switch that is killed must be run again", err))
		} else {
			defer dismiss()
		}
	}
	var term *transfer
	var termErr error
	if a.want.servers > 0 {
		term, termErr = a.startTransfer(ctx, h.primary, h.responsiveReplicas())
	}
	if ctx.Err() != nil { // the same signal may have ended the guard while it started
		return nil, context.Cause(ctx)
	}
	// Stopping halfway would leave every application's writes paused.
	addr, laterWarnings, err := h.replacePrimary(context.WithoutCancel(ctx))
	warnings = append(warnings, laterWarnings...)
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
func (h *handover) replacePrimary(ctx context.Context) (addr string, warnings []string, err error) {
	h.cfg.OnWait("writes are paused while " + h.sentinel.label + " promotes a replica")
	if err := addSafeguards(ctx, h.server); err != nil {
		warnings = append(warnings, fmt.Sprintf("%s cannot use %s (%v), so a switch that is killed can lose writes", h.primary.label, minReplicas, err))
	}
	err = h.startFailover(ctx)
	if err == nil {
		addr, err = h.awaitLeader(ctx)
	}
	if err != nil {
		addr, err = h.awaitAllSentinels(ctx, err)
	}
	if err != nil {
		return "", warnings, err
	}
	old, demotionWarnings, err := h.demoteAt(ctx, h.primary, addr)
	warnings = append(warnings, demotionWarnings...)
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

func (a *admin) connectTo(ctx context.Context, n node) (*redis.Client, error) {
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
	return h.sentinel.view.Master.HasAnyFlag("failover_in_progress") || !h.namesOldPrimary(h.sentinel.view)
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
	h.pauseBegan = time.Now()
	if err := send(ctx, h.server, pauseWrites); err != nil {
		return fmt.Errorf("pause the writes of %s: %w", h.primary.label, err)
	}
	responsive := h.responsiveReplicas()
	for deadline := time.Now().Add(catchUpTimeout); ; time.Sleep(handOverPollInterval) {
		if err := h.refresh(ctx, responsive, pausedReplicaTimeout); err != nil {
			return err
		}
		if h.isUnderWay() { // another run has started it, and needs the pause too
			h.hasRequested = true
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
	return h.requestFailover(ctx)
}

// requestFailover sends nothing after requestDeadline, as when this process has been stopped.
func (h *handover) requestFailover(ctx context.Context) error {
	if time.Since(h.pauseBegan) >= requestDeadline {
		return fmt.Errorf("this command was stopped or delayed for over %v; run it again", requestDeadline)
	}
	ctx, cancel := context.WithDeadline(ctx, h.pauseBegan.Add(requestDeadline))
	defer cancel()
	err := send(ctx, h.leader, command{"SENTINEL", "FAILOVER", h.want.name})
	if isReply(err) && !redis.HasErrorPrefix(err, "INPROG") {
		return fmt.Errorf("%s has refused the failover (%w); `peer doctor` checks the replicas", h.sentinel.label, err)
	}
	h.hasRequested = true
	return nil
}
