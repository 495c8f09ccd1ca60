// Package elector runs elections for a leader, for the slots of a semaphore and for shards. Both
// `peer elect` and package agent/shard are built on it.
//
// Package rules makes the decisions. This package performs them, using a [Locker], an [Announcer]
// and Config.Run, and reports the results back. One goroutine owns the state machine; each call
// that may block runs in a goroutine of its own.
//
// The election NAME uses these locks:
//
//	NAME, or NAME/i      the leader, or shard i
//	NAME/.candidates     the roster (list of candidates): shared; its holder limit encodes the shard count
//	NAME/.requests       priorities and handover requests: shared
package elector

import (
	"context"
	"crypto/rand"
	"errors"
	"strconv"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/elector/rules"
)

// A Lock is a held lock.
type Lock interface {
	Fence() uint64
	Lost() <-chan struct{}
	Err() error // returns why the lock is no longer held, or nil
	Release(ctx context.Context) error
}

// A Locker acquires and inspects locks. node is the caller's member name, or empty for the default.
type Locker interface {
	Acquire(ctx context.Context, name, node string) (Lock, error)
	Inspect(ctx context.Context, name string) (api.Lock, error)
}

// A Publisher publishes entries. An entry is a short text that other processes can read. The
// publishing process holds a shared lock, and stores the text in the Command field of its holder
// record.
type Publisher interface {
	// Publish publishes text on the lock name, without queueing. slots is the lock's maximum number of
	// holders, or 0 for no limit. If the other holders use a different number, the error wraps
	// ErrSlotsDiffer. If the process dies or loses Redis, its entries must expire later than its
	// other locks.
	Publish(ctx context.Context, name, node, text string, slots int) (Lock, error)
}

// ErrSlotsDiffer means that a Publisher has refused an entry because of its number of slots.
var ErrSlotsDiffer = errors.New("the other holders use a different number of slots")

// An Announcer announces a candidate by gossip, and provides a view of the other candidates.
// *api.Campaign implements it.
type Announcer interface {
	Election() api.Election // empty until an agent has announced the candidate, which shards and a service need
	Err() error             // returns why the candidate is currently not announced, or nil
	Changed() <-chan struct{}
	Announce(owned []api.Owned, state api.CandidateState)
	Close()
}

// A Term is one run of a worker (one call of Config.Run) under a lock.
type Term struct {
	Shard    int
	LockName string // the name of the lock
	Lock     Lock
	// OnStarted reports that the worker runs. exited is closed when it ends, which may be long
	// before Run returns. Run must call OnStarted if Candidate.RestartWorkers is used.
	OnStarted func(exited <-chan struct{})
}

// A Result says how a term has ended.
type Result struct {
	Outcome rules.Outcome
	Reason  string // shown to the user
	// EndsCandidate shuts the whole candidate down, with Err as its error.
	EndsCandidate bool
	Err           error
}

// A Note is a message to the user about why a candidate waits, yields or retries.
type Note struct {
	Shard           int    // rules.None if the note is about the whole candidate
	LockName        string // the name of the shard's lock
	Text            string
	IsReleaseReason bool // Text is why the lock is given up
}

// A Check is a health check that detects hung workers.
type Check struct {
	// Probe returns nil if the worker of a shard is healthy. It must return when ctx ends.
	Probe    func(ctx context.Context, shard int) error
	Interval time.Duration // must be positive
	// FailAfter is how long Probe may keep failing before the worker counts as hung. It is measured
	// from the last successful probe, or from the start of the worker. 0 disables the limit.
	FailAfter time.Duration
}

// Config configures a Candidate.
type Config struct {
	Name          string
	ID            string        // from NewID; must be the ID that Announcer announces
	Shards        int           // 0 elects a single leader
	Service       bool          // Announcer announces a service instance for each owned shard
	Semaphore     bool          // Locker takes one of several slots
	Priority      int           // in a leader election, a higher priority displaces a lower one
	IgnoresDrain  bool          // a leader without a service stays on a drained host
	YieldInterval time.Duration // the minimum time between two voluntary releases of shards

	Locker    Locker
	Publisher Publisher // if nil, only gossip detects a differing number of shards
	Announcer Announcer // the Candidate closes it
	// Suspension returns the suspension of the election name, or nil. If the field is nil, the candidate ignores them.
	Suspension func(ctx context.Context, name string) (*api.Suspension, error)
	// Retryable reports whether an error of Locker or Publisher is transient. Any other error ends
	// the candidate.
	Retryable func(error) bool
	// DescribeError formats a transient error for the user. The text must not depend on the shard.
	DescribeError func(error) string

	// Run does the work of a term. It must return when ctx ends.
	Run func(ctx context.Context, t Term) Result
	// RunWatchesLock is true if Run stops on its own when the lock is lost. Otherwise the loss
	// cancels Run's context.
	RunWatchesLock bool
	Check          *Check
	Notify         func(Note) // must not block
}

// NewID returns a new candidate ID. IDs sort by the time of their creation.
func NewID() string { return strconv.FormatInt(time.Now().UnixMilli(), 36) + rand.Text()[:6] }

// LockName returns the name of the lock of a shard, or of the leader if shards is 0.
func LockName(election string, shards, shard int) string {
	if shards == 0 {
		return election
	}
	return election + "/" + strconv.Itoa(shard)
}
