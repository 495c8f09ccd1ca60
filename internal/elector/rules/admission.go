package rules

import (
	"errors"
	"fmt"
	"time"
)

// ErrShardCount means that other candidates of this name have another number of shards.
var ErrShardCount = errors.New("candidates disagree about the number of shards")

// conflictPause is how long a plain leader waits before it asks again whether shards of its name
// still run.
const conflictPause = 5 * time.Second

// admission is a candidate's place on the roster. The roster is a shared lock in Redis, which
// refuses a holder that states another number of shards than the others.
type admission struct {
	posted     string // the text of the post; empty without one
	everPosted bool   // it has been on the roster
	conflict   string // why the roster refuses it; empty if it does not
	postFailed bool   // the last attempt to post ended with another error
}

// rosterText returns what this candidate should have on the roster, or "" for nothing.
func (m *Machine) rosterText() string {
	switch {
	case !m.cfg.Posts:
		return ""
	case m.failures.hostFailing: // also between its terms, so that agents see a crash loop
		return Failing.String()
	case !m.cfg.Announced && !m.shards[0].phase.holdsLock():
		return "" // the standby of a plain election costs Redis nothing but its place in the queue
	}
	return m.assessHost().String()
}

// mayWait reports whether this candidate may join the queues of the locks.
func (m *Machine) mayWait() bool {
	if !m.cfg.Posts || !m.cfg.Announced || !m.enabled(ruleRoster) {
		return true
	}
	return m.admission.everPosted && m.admission.conflict == ""
}

// mayStart reports whether a worker may start. A plain leader needs no more of Redis than its
// lock, so it also starts if it cannot post.
func (m *Machine) mayStart() bool {
	if !m.cfg.Posts || !m.enabled(ruleRoster) {
		return true
	}
	return m.admission.posted != "" || (m.admission.postFailed && !m.cfg.Announced)
}

// CountError returns why this candidate must end because of another one's number of shards, by
// gossip, or nil. A newcomer is refused. A group that the roster has admitted ends only if it meets
// an older one that the roster does not know.
func (m *Machine) CountError() error {
	for _, c := range m.connectivity.view.Candidates {
		if c.Shards == m.cfg.Shards {
			continue
		}
		works := len(c.Owned) > 0
		newcomer := !m.started || (works && m.cfg.Posts && !m.admission.everPosted)
		unguarded := c.State == nil || !m.cfg.Posts
		older := c.Shards > 0 && m.cfg.Shards > 0 && c.ID < m.plan.Candidates[0].ID
		if newcomer || (works && unguarded && older) {
			return fmt.Errorf("%w: %s here, %s on %s: stop all candidates before you change it", ErrShardCount, CountText(m.cfg.Shards), CountText(c.Shards), c.Node)
		}
	}
	return nil
}

// CountText returns a number of shards for a message.
func CountText(shards int) string {
	if shards == 0 {
		return "one leader"
	}
	return fmt.Sprint(shards)
}
