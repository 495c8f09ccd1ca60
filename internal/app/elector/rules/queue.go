package rules

import (
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/peerhq/peer/agent/api"
)

// A Queue is a snapshot from Redis of a lock's waiters and of the candidates' entries. An entry is
// a short text that a process publishes by holding a shared lock. The text is stored in the Command
// field of its api.LockHold, so it disappears with the process.
type Queue struct {
	Lock     api.Lock
	Roster   api.Lock // one entry per candidate, with its fitness to run workers; empty if not read
	Requests api.Lock // entries with priorities and handover requests; empty if not read
}

const (
	priorityFormat = "priority %d"
	// handoverFormat contains the fence (fencing token) of the leader that must step down, and a
	// checksum of the successor's member name, or 0 for any successor. The name itself may be too
	// long for an entry.
	handoverFormat = "handover %d %x"
)

// HandoverRequest returns the text of an entry that asks the leader with this fence to step down.
// to is the member name of the successor, or "" for any.
func HandoverRequest(fence uint64, to string) string {
	return fmt.Sprintf(handoverFormat, fence, checksum(to))
}

func checksum(node string) uint32 { return crc32.ChecksumIEEE([]byte(node)) }

// A handover is an operator's request that the leader step down.
type handover struct {
	fence uint64 // identifies the leader's lock grant
	to    uint32 // the checksum of the successor's member name, or 0 for any
}

// allows reports whether the member node may be the successor.
func (h handover) allows(node string) bool { return h.to == 0 || h.to == checksum(node) }

// handover returns the newest handover request.
func (q Queue) handover() (h handover, found bool) {
	for _, entry := range slices.Backward(q.Requests.Holds()) {
		if _, err := fmt.Sscanf(entry.Command, handoverFormat, &h.fence, &h.to); err == nil {
			return h, true
		}
	}
	return handover{}, false
}

// Priority returns the priority that a process has published, and the fence of that entry. Both are
// 0 if the process has published no priority.
func (q Queue) Priority(node string, pid int) (priority int, fence uint64) {
	for _, entry := range slices.Backward(q.Requests.Holds()) {
		if entry.Node != node || entry.PID != pid {
			continue
		}
		if _, err := fmt.Sscanf(entry.Command, priorityFormat, &priority); err == nil {
			return priority, entry.Fence
		}
	}
	return 0, 0
}

// Eligibility returns the eligibility of a waiter: the worse of its roster entry and its host's
// eligibility in the gossip view. known is false if neither source mentions the waiter. If stale is
// true, the view is out of date, and is used only for a waiter without an entry.
func (q Queue) Eligibility(w api.LockWaiter, view api.Election, stale bool) (eligibility Eligibility, known bool) {
	for _, entry := range q.Roster.Holds() { // the newest is last
		if entry.Node == w.Node && entry.PID == w.PID {
			eligibility = parseEligibility(entry.Command)
			known = true
		}
	}
	if known && stale {
		return eligibility, true
	}
	if slices.Contains(view.Draining, w.Node) {
		eligibility = max(eligibility, Drained)
		known = true
	}
	var onHost []Eligibility
	for _, c := range view.Candidates {
		if c.Node == w.Node {
			onHost = append(onHost, announcedEligibility(c))
		}
	}
	if len(onHost) == 0 {
		return eligibility, known
	}
	return max(eligibility, slices.Min(onHost)), true
}
