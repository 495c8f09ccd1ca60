package access

import (
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

// A Limit describes one of the limits that an agent sets for its clients.
type Limit struct {
	Name   string // the label in metrics
	Effect string // what happens to a client beyond the limit
	Fix    string
}

// The limits that a LimitLog reports.
var (
	Connections = Limit{
		"connections", "further connections wait, and serve only one request",
		"use smaller connection pools, or give the agent more open files and memory; see `peer help capacity`",
	}
	OpenFiles   = Limit{"open_files", "new connections wait", "raise the agent's limit on open files (LimitNOFILE, ulimit -n)"}
	LargeBodies = Limit{"large_bodies", "further large requests are refused", "send fewer large requests at once"}
	ReadWaiters = Limit{"read_waiters", "further long polls return early", "raise http.read_waiters"}
	Streams     = Limit{"streams", "further event streams are refused", "close some streams, or use long polls"}
	LockWaiters = Limit{
		"lock_waiters", "requests for locks that are not free are refused", "find the long queue with `peer locks`, or raise http.lock_waiters",
	}
	LocksHeld    = Limit{"locks_held", "requests for locks are refused", "release some locks, or take them from Redis directly"}
	ServiceHolds = Limit{"service_holds", "further announcements are refused", "announce each service once per process"}

	allLimits = []Limit{Connections, OpenFiles, LargeBodies, ReadWaiters, Streams, LockWaiters, LocksHeld, ServiceHolds}
)

// quietPeriod ends an overload. It is long enough for a person to see a burst in the status.
const quietPeriod = 5 * time.Minute

// A LimitLog counts how often clients reach each Limit, and logs one line for each overload. Its
// methods are safe for concurrent use.
type LimitLog struct {
	logger hclog.Logger

	mu     sync.Mutex
	totals map[Limit]uint64
	last   map[Limit]time.Time
}

// NewLimitLog returns an empty LimitLog.
func NewLimitLog(logger hclog.Logger) *LimitLog {
	return &LimitLog{logger: logger, totals: map[Limit]uint64{}, last: map[Limit]time.Time{}}
}

// Record notes that limit has refused or delayed a client.
func (l *LimitLog) Record(limit Limit) {
	l.mu.Lock()
	isNew := time.Since(l.last[limit]) >= quietPeriod
	l.last[limit] = time.Now()
	l.totals[limit]++
	l.mu.Unlock()
	if isNew {
		l.logger.Warn("clients have reached a limit", "limit", limit.Name, "effect", limit.Effect, "fix", limit.Fix)
	}
}

// A LimitCount says how often a Limit was reached.
type LimitCount struct {
	Limit
	Total  uint64 // since the start
	Recent bool   // it was reached within quietPeriod
}

// Counts returns a count for every Limit, in a fixed order.
func (l *LimitLog) Counts() []LimitCount {
	l.mu.Lock()
	defer l.mu.Unlock()
	out := make([]LimitCount, len(allLimits))
	for i, limit := range allLimits {
		out[i] = LimitCount{Limit: limit, Total: l.totals[limit], Recent: time.Since(l.last[limit]) < quietPeriod}
	}
	return out
}
