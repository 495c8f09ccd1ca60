package registry

import (
	"os"
	"slices"

	"github.com/peerhq/peer/agent/internal/election"
)

// eventHeadroom is the part of the gossip record that abandoned instances leave free for user
// events, which travel in the same record. It fits a dozen events with the largest payload.
const eventHeadroom = 8 << 10

// evictAbandoned removes abandoned instances while the host is short of space. A process that gets
// a new port at each start leaves one behind with every crash. added is the instance that has just
// been registered, or nil.
func (h *hostState) evictAbandoned(added *entry) {
	for _, e := range h.evictable(added) {
		switch {
		case h.isNearlyFull():
			h.remove(e)
		case h.userQuotaUsage() <= 1:
			return
		case !isPrivileged(e.Owner, os.Geteuid()):
			h.remove(e)
		}
	}
}

// evictable returns the abandoned instances that may be removed, oldest first. Those in maintenance
// mode come later, because the mode is lost with the instance. Each service keeps its newest
// abandoned instance for alerts, unless added is a replacement for it. If that instance is a leftover,
// it may go after all the others.
func (h *hostState) evictable(added *entry) []*entry {
	var abandoned []*entry
	for _, e := range h.services {
		if e.isAbandoned() {
			abandoned = append(abandoned, e)
		}
	}
	slices.SortStableFunc(abandoned, func(a, b *entry) int { return a.hold.since.Compare(b.hold.since) })
	newest := map[string]*entry{}
	for _, e := range abandoned {
		newest[e.Name] = e
	}
	if added != nil {
		newest[added.Name] = added
	}
	var first, inMaintenance, leftovers []*entry
	for _, e := range abandoned {
		switch {
		case e == newest[e.Name] && e.isLeftover():
			leftovers = append(leftovers, e)
		case e == newest[e.Name]:
		case e.inMaintenance():
			inMaintenance = append(inMaintenance, e)
		default:
			first = append(first, e)
		}
	}
	return slices.Concat(first, inMaintenance, leftovers)
}

// isNearlyFull reports whether the registrations exceed their size limit, or the gossip record has
// less than eventHeadroom left.
func (h *hostState) isNearlyFull() bool {
	reserved := election.LargestAnnouncement(h.candidates)
	size := h.estimatedRecordSize() + jsonSize(reserved.Candidates) + jsonSize(reserved.Instances) + len(reserved.Instances)*serviceReserve
	return size > maxRecordBytes-eventHeadroom || h.storedSize() > maxRegisteredBytes
}
