package redisadmin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/base/redisconn"
	"github.com/peerhq/peer/internal/base/sentinelview"
)

const (
	// promotionPollInterval lets the demotion come before the Sentinel's next timer, at which it takes the other
	// replicas away. From then on, the old primary would refuse writes instead of holding them back.
	promotionPollInterval = 20 * time.Millisecond
	// downMargin is how long before down-after-milliseconds a Sentinel counts as about to replace the primary. It
	// covers the time between its report and the end of the pause.
	downMargin = 2 * time.Second
)

// awaitLeader follows the failover in the Sentinel that was asked for it. It returns the successor's address, or
// why that Sentinel has named none. The old primary must not be demoted before then: if the promoted replica died
// unseen, the Sentinels would be left without a primary.
func (h *handover) awaitLeader(ctx context.Context) (addr string, err error) {
	for ; ; time.Sleep(promotionPollInterval) {
		view, err := redisconn.AskSentinel(ctx, h.leader, h.want.name)
		switch {
		case err != nil || view.Master == nil:
			return "", fmt.Errorf("%s has not responded during the failover; check its log", h.sentinel.label)
		case h.namesSuccessor(view):
			return view.Primary, nil
		case !view.Master.HasAnyFlag("failover_in_progress"):
			return "", fmt.Errorf("%s has aborted the failover; check its log", h.sentinel.label)
		case time.Since(h.pauseBegan) >= promotionDeadline:
			// Only a reset cancels a failover. The Sentinel finds the other hosts again within ten seconds.
			_ = send(ctx, h.leader, command{"SENTINEL", "RESET", h.want.name}) // its next report shows a failure
			return "", fmt.Errorf("%s has promoted no replica in %v; check its log, and the replicas", h.sentinel.label, promotionDeadline)
		}
	}
}

// awaitAllSentinels ends a handover that has failed for reason. Any Sentinel may still replace the primary, because
// the pause also holds back the replies to their pings. So it returns the successor's address if one appears, and
// lifts the pause only once no Sentinel is about to name one.
func (h *handover) awaitAllSentinels(ctx context.Context, reason error) (addr string, err error) {
	for ; ; time.Sleep(handOverPollInterval) {
		addr, err := h.tryToEnd(ctx)
		switch {
		case addr != "":
			return addr, nil
		case err == nil:
			return "", fmt.Errorf("the primary has not moved: %w", reason)
		case time.Since(h.pauseBegan) >= outcomeDeadline:
			return "", exit.WithCode(exit.Timeout, fmt.Errorf("%w; the primary may still move (%w), so run this command again", reason, err))
		}
	}
}

// tryToEnd returns the successor's address, or else lifts the pause, or else returns why it must not.
func (h *handover) tryToEnd(ctx context.Context) (addr string, err error) {
	ctx, cancel := context.WithTimeout(ctx, downMargin) // the reports are of no use after that
	defer cancel()
	asking, cancelAsking := context.WithTimeout(ctx, downMargin/2)
	defer cancelAsking()
	r := report{hosts: h.askSentinels(asking, scope{})}
	if addr := h.newestSuccessor(r.monitoring()); addr != "" {
		return addr, nil
	}
	if err := h.checkPrimaryStays(r.monitoring()); err != nil {
		return "", err
	}
	server, err := h.connectTo(ctx, h.primary) // another run may have dropped the first connection
	if err != nil {
		return "", err
	}
	defer server.Close()
	if err := send(ctx, server, resumeWrites); err != nil {
		return "", fmt.Errorf("resume the writes of %s: %w", h.primary.label, err)
	}
	return "", removeSafeguards(ctx, server)
}

// namesOldPrimary allows for Sentinels that know the primary by different addresses.
func (h *handover) namesOldPrimary(view sentinelview.View) bool {
	return slices.ContainsFunc(h.sentinels, func(s node) bool { return s.view.Primary == view.Primary })
}

// namesSuccessor is false for a Sentinel that has missed an earlier failover, and so names an earlier primary.
func (h *handover) namesSuccessor(view sentinelview.View) bool {
	return !h.namesOldPrimary(view) && view.Master.Number("config-epoch") > newestEpoch(h.sentinels)
}

// newestSuccessor returns "" unless the latest failover that sentinels know has replaced the primary.
func (h *handover) newestSuccessor(sentinels []node) string {
	for _, s := range sentinels {
		if s.view.Master.Number("config-epoch") == newestEpoch(sentinels) && h.namesSuccessor(s.view) {
			return s.view.Primary
		}
	}
	return ""
}

// checkPrimaryStays returns an error if a Sentinel may be about to replace the primary. sentinels are those that
// have responded. Another may be down for good, so its silence only matters if it was asked for the failover.
func (h *handover) checkPrimaryStays(sentinels []node) error {
	if len(sentinels) == 0 {
		return errors.New("no Sentinel responds")
	}
	if h.hasRequested && !slices.ContainsFunc(sentinels, func(s node) bool { return s.addr == h.sentinel.addr }) {
		return fmt.Errorf("%s does not respond", h.sentinel.label)
	}
	for _, s := range sentinels {
		master := s.view.Master
		downAfter := master.Millis("down-after-milliseconds")
		isOverdue := master.Millis("last-ping-sent") > max(downAfter-downMargin, downAfter/2)
		wasCutOff := master.Millis("s-down-time") > time.Since(h.pauseBegan) // alone, it has had no quorum
		switch {
		case !h.namesOldPrimary(s.view):
		case master.HasAnyFlag("failover_in_progress"):
			return fmt.Errorf("%s is replacing it", s.label)
		case wasCutOff:
		case isOverdue || master.HasAnyFlag("s_down", "o_down"):
			return fmt.Errorf("%s gets no replies from it", s.label)
		}
	}
	return nil
}
