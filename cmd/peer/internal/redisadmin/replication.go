package redisadmin

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/peerhq/peer/internal/base/sentinelview"
)

// A replication is what a primary, its replicas and the Sentinel of a switch have said at about the same time.
type replication struct {
	primary, sentinel node
	replicas          map[string]node // by address; a replica that is missing was not asked
}

// Sentinel promotes no replica that has been silent for five of its ping periods, or cut off from the primary
// for ten times down-after-milliseconds (sentinelSelectSlave in Redis's source).
const (
	maxPromotableSilence = 5 * time.Second
	maxLinkDownFactor    = 10
)

// maxLag is the age in seconds of a replica's last report, up to which the lock scripts count it as responding.
const maxLag = 3

// isReporting reports whether a replica that the primary lists has its data, and reports its offset.
func isReporting(listed sentinelview.Instance) bool {
	return listed["state"] == "online" && listed.Number("lag") <= maxLag
}

// addrs returns the addresses of all replicas that the Sentinel or the primary knows.
func (r replication) addrs() (addrs []string) {
	for _, replica := range slices.Concat(r.sentinel.view.Replicas, r.primary.replicas()) {
		addrs = append(addrs, replica.Addr())
	}
	slices.Sort(addrs)
	return slices.Compact(addrs)
}

// hasAnswered reports whether the replica at addr was asked, and has sent its INFO.
func (r replication) hasAnswered(addr string) bool { return r.replicas[addr].info["run_id"] != "" }

// mayBePromoted reports whether Sentinel could choose the replica at addr. Sentinel does not require it to be
// in sync. Its priorities and offsets can be ten seconds old, and change at any moment, so they do not show which
// replica it will choose.
func (r replication) mayBePromoted(addr string) bool {
	known, isKnown := find(r.sentinel.view.Replicas, addr)
	if !isKnown { // Sentinel may learn of it at any moment, or hide it
		return true
	}
	maxLinkDown := maxLinkDownFactor * r.sentinel.view.Master.Millis("down-after-milliseconds")
	switch {
	case known.Millis("master-link-down-time") > maxLinkDown && known.IsUp():
		return false
	case r.hasAnswered(addr): // if Sentinel takes it for dead, it is about to learn better
		return known["slave-priority"] != "0" || r.replicas[addr].info["slave_priority"] != "0"
	}
	isDead := known.HasAnyFlag("s_down") || known.Millis("last-ok-ping-reply") > maxPromotableSilence
	return !isDead && known["slave-priority"] != "0"
}

// hasReached reports whether the replica at addr is connected, and has the primary's writes up to offset. Its
// own word comes first, because it reports to the primary only once a second.
func (r replication) hasReached(addr string, offset int64) bool {
	if replica := r.replicas[addr]; r.hasAnswered(addr) {
		return replica.isCopyOf(r.primary) && replica.isConnected() && replica.number("slave_repl_offset") >= offset
	}
	listed, isListed := find(r.primary.replicas(), addr)
	return isListed && isReporting(listed) && parseNumber(listed["offset"]) >= max(offset, 1)
}

// checkCaughtUp returns a waitError unless Sentinel has a replica to promote, and each one that it may promote
// has reached offset.
func (r replication) checkCaughtUp(offset int64) error {
	promotable := slices.DeleteFunc(r.addrs(), func(addr string) bool { return !r.mayBePromoted(addr) })
	for _, addr := range promotable {
		if !r.hasReached(addr, offset) {
			return waitf("the replica at %s is not in sync, but Sentinel may promote it; if this lasts, check its log and its network, or stop it", addr)
		}
	}
	isReady := func(i sentinelview.Instance) bool {
		return i.IsUp() && i["master-link-status"] == "ok" && i["slave-priority"] != "0"
	}
	isHidden := r.sentinel.view.Replicas == nil // the user may not list them
	if len(promotable) == 0 || !isHidden && !slices.ContainsFunc(r.sentinel.view.Replicas, isReady) {
		return waitf("%s knows no connected replica that it may promote; start one, or see `peer doctor`", r.sentinel.label)
	}
	return nil
}

func find(instances []sentinelview.Instance, addr string) (sentinelview.Instance, bool) {
	i := slices.IndexFunc(instances, func(instance sentinelview.Instance) bool { return instance.Addr() == addr })
	if i < 0 {
		return nil, false
	}
	return instances[i], true
}

// errLostWrites is the failure of a switch that has moved the primary.
var errLostWrites = errors.New("writes may have been lost")

// pingSize is the length in bytes of a PING, which even a paused primary adds to its replication stream.
const pingSize = int64(len("*1\r\n$4\r\nping\r\n"))

// checkNothingLost returns an errLostWrites unless successor has received all writes of old, as it was just
// before its demotion. Only pings may have followed the offset paused, which is 0 if it is not known.
func checkNothingLost(old, successor node, paused int64) error {
	if successor.info["master_replid2"] != old.info["master_replid"] {
		return lostWrites(successor, "it was not in sync with "+old.label)
	}
	received := successor.number("second_repl_offset") - 1
	missing := old.number("master_repl_offset") - received
	lacksOnlyPings := missing%pingSize == 0 && received >= paused
	if missing > 0 && !lacksOnlyPings {
		return lostWrites(successor, fmt.Sprintf("it lacks the last %d bytes that %s has replicated", missing, old.label))
	}
	return nil
}

func lostWrites(successor node, reason string) error {
	return fmt.Errorf("the primary has moved to %s, but %w: %s; check your application's latest data, and the Sentinels' logs",
		successor.addr, errLostWrites, reason)
}
