// Package warning has the table of faults: every problem and warning of the status, and every finding
// of the doctor. A row says what a fault means and how much it weighs, so that nothing else has to decide
// that. The manual's page "warnings" is generated from the table.
//
// Scripts rely on the codes, so a code never changes. Other packages cannot add to the table.
package warning

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// A Fault is one row of the table.
type Fault struct {
	Section Section
	Code    string
	Meaning string // one sentence for the manual
	Traits
}

// Traits say how a fault is treated when it is in the status.
type Traits struct {
	Severity Severity
	Rank     Rank
	// Kind and Condition are those of the fault's api.StatusProblem. Without a Kind, the problem is about the
	// warning that has this code.
	Kind, Condition string
	// Headline is a clause that stands for the fault in a headline. Faults with the same clause are named once.
	Headline string
	// HiddenBy is the code of a fault that explains this one. While the same work has both, only that is reported.
	HiddenBy  string
	Disproves Claim
	Doctor    Treatment
}

// A Section is a heading on the manual's page.
type Section string

// The sections.
const (
	Problems      Section = "Problems in the status"
	Warnings      Section = "Warnings in the status"
	Findings      Section = "Findings of peer doctor"
	RedisFindings Section = "Findings about Redis"
)

// Severity says what a fault does to the verdict. From Attention up, the fault is a problem, and raises an alert.
type Severity int

// The severities, mildest first.
const (
	Chosen    Severity = iota - 1 // an operator has asked for it, so `peer doctor` only mentions it
	Advice                        // it is about the setup or a past event, and the headline stays green
	Attention                     // work, redundancy or exclusion is missing now, and the headline is amber
	Outage                        // the status is not ok
)

// Rank orders the problems of one severity.
type Rank int

// The ranks, worst first.
const (
	RankCause       Rank = iota + 1 // the agent lacks Redis or gossip, which may explain all other problems
	RankTwoOwners                   // work may run twice
	RankNoLocks                     // new work cannot start
	RankServiceDown                 // requests fail
	RankWork                        // a job or an election does not run
	RankDegraded                    // a service has lost instances
	RankRedundancy                  // others have taken over, but the next fault will hurt
	RankPause                       // it ends by itself, when Redis ends its pause of locks
)

// A Claim is good news that the status gives only while no fault disproves it.
type Claim int

// The claims.
const (
	LocksWork      Claim = iota + 1 // this host's programs get locks, and share them with the other hosts
	RedisRedundant                  // locks would survive the loss of one host, and stay exclusive
)

// A Treatment says what `peer doctor` does with a warning in a member's status.
type Treatment int

// The treatments.
const (
	Repeats Treatment = iota // it becomes a finding
	Retests                  // it is left out, because the doctor has a test that reports it once for all members
	Notes                    // it becomes a note, because it is normal on some hosts
	Warns                    // it becomes a marked note, because the work may have been retired on purpose
)

// table is complete once the package is initialised, and never changes afterwards.
var table = map[string]Fault{}

func row(section Section, code, meaning string, traits Traits) string {
	table[code] = Fault{section, code, meaning, traits}
	return code
}

// Of returns the row of code. A code of another release has an empty row, and so counts as Advice.
func Of(code string) Fault { return table[code] }

// All returns the rows, sorted by code.
func All() []Fault {
	return slices.SortedFunc(maps.Values(table), func(a, b Fault) int { return cmp.Compare(a.Code, b.Code) })
}

// Compare orders codes by severity and then by rank, worst first.
func Compare(a, b string) int {
	return cmp.Or(cmp.Compare(Of(b).Severity, Of(a).Severity), cmp.Compare(Of(a).Rank, Of(b).Rank))
}

// ForRedis returns the code of the finding that Redis is unavailable with this lockclient.Cause.
func ForRedis(cause string) string {
	return "redis_" + strings.NewReplacer(" ", "_", "-", "_").Replace(cause)
}
