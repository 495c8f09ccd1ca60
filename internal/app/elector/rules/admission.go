package rules

import (
	"errors"
	"fmt"
	"time"
)

// ErrShardCount means that other candidates of this election use a different number of shards.
var ErrShardCount = errors.New("candidates disagree about the number of shards")

// conflictPause is how long a candidate without an agent waits before it tries again, after it has
// found that its leader election has the same name as a running sharded election.
const conflictPause = 5 * time.Second

// admission is the state of a candidate's entry on the roster. The roster lists the candidates of
// an election: it is a shared lock in Redis, and each holder stores a short text, its entry. The
// roster refuses a candidate whose number of shards differs from that of the current holders.
type admission struct {
	entryText    string // the text of the entry; empty if there is none
	everAdmitted bool   // the roster has admitted the candidate at least once
	conflict     string // why the roster refuses the candidate, or empty
	writeFailed  bool   // the last write of the entry failed for a reason other than a conflict
}

// rosterText returns the text that this candidate should have on the roster, or "" for no entry.
// The text is the name of its eligibility, such as "eligible" or "drained".
func (m *StateMachine) rosterText() string {
	switch {
	case !m.cfg.CanPublish:
		return ""
	case m.failures.hostFailing: // written even without an agent, so that a leader does not yield to this candidate
		return Failing.String()
	case !m.hasAgent() && !m.shards[0].phase.holdsLock():
		return "" // without an agent only the leader writes an entry, to save load on Redis
	}
	return m.assessHost().String()
}

// mayQueue reports whether this candidate may join the queues of the locks.
func (m *StateMachine) mayQueue() bool {
	if m.suspension != "" {
		return false
	}
	if !m.cfg.CanPublish || !m.hasAgent() || !m.enabled(ruleShardCount) {
		return true
	}
	admitted := m.admission.everAdmitted || !m.NeedsAgent()
	return admitted && m.admission.conflict == ""
}

// mayStart reports whether a worker may start. A leader without a service needs only its lock from
// Redis, so it starts even if writing its roster entry has failed.
func (m *StateMachine) mayStart() bool {
	if !m.cfg.CanPublish || !m.enabled(ruleShardCount) {
		return true
	}
	return m.admission.entryText != "" || (m.admission.writeFailed && !m.NeedsAgent())
}

// CheckShardCount returns an error if this candidate must exit because gossip shows a candidate
// with a different number of shards. The candidate that came later exits. Before its first Step,
// that is always this candidate. Afterwards this candidate exits only if the other one owns shards,
// and one of these is true:
//   - The roster has never admitted this candidate.
//   - This one does not use the roster, both have shards, and the other one started before
//     every candidate that agrees with this one. Candidate IDs sort by start time.
func (m *StateMachine) CheckShardCount() error {
	for _, c := range m.connectivity.view.Candidates {
		if c.Shards == m.cfg.Shards {
			continue
		}
		ownsShards := len(c.Owned) > 0
		newcomer := !m.started || (ownsShards && m.cfg.CanPublish && !m.admission.everAdmitted)
		otherStartedFirst := c.Shards > 0 && m.cfg.Shards > 0 && c.ID < m.plan.Candidates[0].ID
		if newcomer || (ownsShards && !m.cfg.CanPublish && otherStartedFirst) {
			return fmt.Errorf("%w: %s here, %s on %s: stop all candidates before you change it",
				ErrShardCount, FormatShardCount(m.cfg.Shards), FormatShardCount(c.Shards), c.Node)
		}
	}
	return nil
}

// FormatShardCount formats a number of shards for a message.
func FormatShardCount(shards int) string {
	if shards == 0 {
		return "one leader"
	}
	return fmt.Sprint(shards)
}
