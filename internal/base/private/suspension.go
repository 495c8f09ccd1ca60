package private

import "time"

// SuspensionPoll is how often a leader, or a suspended candidate, reads the suspension of its name.
const SuspensionPoll = time.Second

// A Suspension is the newest record of `peer suspend` or `peer resume` for a name. It is stored as JSON, in Redis
// and in the agents' data dirs. Its times are by the Redis server's clock.
type Suspension struct {
	Name    string    `json:"name"`
	Stamp   int64     `json:"stamp"` // Unix milliseconds; of two records for a name, the higher one wins
	Reason  string    `json:"reason,omitempty"`
	By      string    `json:"by"`
	Since   time.Time `json:"since"`
	Until   time.Time `json:"until,omitzero"`    // zero while it has no end
	Resumed bool      `json:"resumed,omitempty"` // it ended at Until, whatever the next primary's clock says

	// Skipped is when this or an earlier suspension last made a start of the job skip, or zero. Jobs write it, so Redis
	// keeps it apart from the record, where it could overwrite a resume.
	Skipped time.Time `json:"-"`
}

// InForce reports whether s keeps its work from running at the time now. The zero value never does.
func (s Suspension) InForce(now time.Time) bool {
	return s.Stamp != 0 && !s.Resumed && (s.Until.IsZero() || now.Before(s.Until))
}

// SuspensionRetention is how long a record outlasts its end, so that it overrules the older one of a host that returns late.
const SuspensionRetention = 40 * 24 * time.Hour
