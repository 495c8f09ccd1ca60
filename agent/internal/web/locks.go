package web

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/describe"
)

// Locks is the view model of the status page's table of locks.
type Locks struct {
	Total   string  `json:"total"` // the row count as text, such as "3 of 12 locks"
	Empty   bool    `json:"empty"`
	Problem string  `json:"problem"`       // why the locks could not be read, or ""
	Fix     Message `json:"fix,omitempty"` // advice on how to solve Problem
	Tone    string  `json:"tone"`          // "bad" shows Problem as an error; "" if Redis is merely not configured
	Rows    []Lock  `json:"rows"`
}

// Lock is one row of the locks table: one holder of a lock, or a lock without a holder. The
// first row of a lock lists its waiters.
type Lock struct {
	Key         string   `json:"key"`
	Name        string   `json:"name"`
	Link        string   `json:"link"`
	State       string   `json:"state"` // "held", "suspect" if its holder is unconfirmed, or "freed" if it has none
	NodeLink    string   `json:"host"`  // URL of Node's detail page, if Node is a member
	Node        string   `json:"node"`  // name of the holder's member
	Process     string   `json:"process"`
	HolderState string   `json:"dead"`  // "unconfirmed", or the state of the holder's member if it is not alive
	Fence       string   `json:"fence"` // the fencing token
	Remaining   string   `json:"left"`  // remaining lease time, as text
	RemainingMS string   `json:"left_ms"`
	TTLMS       string   `json:"ttl_ms"`
	Waiters     []Waiter `json:"waiters"`
}

// Waiter is one entry in a lock's wait queue.
type Waiter struct {
	Key  string `json:"key"`
	Text string `json:"text"`
}

// maxLocksAge is how old the cached list of locks may be before the page shows its age. The page
// is refreshed every 2 s.
const maxLocksAge = 3 * time.Second

// maxWaiters is how many waiters of a lock the overview names.
const maxWaiters = 5

// locksTable returns the locks that match f. Elections are built on locks and have their own
// section, so their locks appear only as a number in Total. A lock's own detail page lists it in
// any case.
func locksTable(s Snapshot, holders map[holder]api.WorkState, f filter) Locks {
	states := newHostStates(s.Members)
	elections := NewElectionIndex(s.Shards)
	out := Locks{Rows: []Lock{}}
	var all, shown int
	ranks := map[string]int{} // by Lock.Name
	for _, l := range s.Locks.Locks {
		if _, inElection := elections.ElectionOf(l.Name); inElection && s.Query.Kind != KindLock {
			continue
		}
		all++
		rows := filterSlice(lockRows(l, states, holders, s.Status.AsOf), func(r Lock) bool {
			unmatchedWords := f.wordsNotIn(r.Name, r.Node, r.Process, r.HolderState)
			for _, w := range r.Waiters {
				unmatchedWords = unmatchedWords.wordsNotIn(w.Text)
			}
			return len(unmatchedWords) == 0
		})
		if len(rows) == 0 {
			continue
		}
		shown++
		ranks[rows[0].Name] = describe.LockRank(l)
		if more := len(rows[0].Waiters) - maxWaiters; more > 1 && s.Query.Kind != KindLock {
			rows[0].Waiters = append(rows[0].Waiters[:maxWaiters], Waiter{Key: "more", Text: "and " + strconv.Itoa(more) + " more"})
		}
		out.Rows = append(out.Rows, rows...)
	}
	out.Total = countShown(shown, all, "lock")
	if s.Locks.Next != "" {
		out.Total = "the first " + out.Total
	}
	if inElections := len(s.Locks.Locks) - all; inElections > 0 {
		out.Total += "; " + strconv.Itoa(inElections) + " more in elections"
	}
	if s.LocksAge > maxLocksAge {
		out.Total += ", as of " + formatDuration(s.LocksAge) + " ago"
	}
	if redisDown(s.Status) {
		return Locks{Problem: "Unknown while Redis is down.", Rows: []Lock{}}
	}
	if p := s.LocksProblem; p != nil {
		out = Locks{Problem: sanitize(p.Error()), Fix: parseAdvice(p.Fix), Rows: []Lock{}}
		if p.Kind() != api.KindNoRedis {
			out.Tone = "bad"
		}
		return out
	}
	out.Empty = all == 0
	slices.SortStableFunc(out.Rows, func(a, b Lock) int {
		return cmp.Or(cmp.Compare(ranks[a.Name], ranks[b.Name]), compareNatural(a.Name, b.Name))
	})
	return out
}

// lockRows returns one row for each holder of l, or a single row if l has no holder.
func lockRows(l api.Lock, states hostStates, holders map[holder]api.WorkState, now time.Time) []Lock {
	free := Lock{
		Key:         l.Name,
		Name:        sanitize(l.Name),
		Link:        linkTo(KindLock, l.Name),
		State:       "freed",
		Node:        "nobody yet",
		Fence:       strconv.FormatUint(l.Fence, 10),
		Remaining:   "–",
		RemainingMS: "0",
		TTLMS:       strconv.FormatInt(max(l.TTLMS, 1), 10),
		Waiters:     []Waiter{},
	}
	rows := slices.Repeat([]Lock{free}, max(len(l.Holds()), 1))
	for i, h := range l.Holds() {
		r := &rows[i]
		r.State = "held"
		r.Node = sanitize(h.Node)
		r.Process = describeProcess(&h.LockHolder, now)
		if h.Released {
			r.State = "freed"
			r.Process = "finished; the lock is kept by --at-least"
		}
		if l.Shared {
			r.Key = rowKey(i, l.Name)
			r.Process = describe.LockMode(l, i) + ": " + r.Process
		}
		if states[h.Node] != "" {
			r.NodeLink = linkTo(KindMember, h.Node)
		}
		if holders[holder{l.Name, h.Fence}] == api.WorkUnconfirmed && !h.Released {
			r.State = iconOf(api.WorkUnconfirmed)
			r.HolderState = string(api.WorkUnconfirmed)
		}
		if st := states[h.Node]; st != "" && st != api.StateAlive {
			r.HolderState = string(st) // a hint only: the lock is held until its lease expires
		}
		r.Remaining = formatDuration(time.Duration(h.ExpiresInMS) * time.Millisecond)
		if h.ExpiresInMS <= h.TTLMS { // --at-least keeps a lock for longer
			r.Remaining += " of " + formatDuration(time.Duration(h.TTLMS)*time.Millisecond)
		}
		r.RemainingMS = strconv.FormatInt(max(h.ExpiresInMS, 0), 10)
		r.TTLMS = strconv.FormatInt(max(h.TTLMS, 1), 10)
		r.Fence = strconv.FormatUint(h.Fence, 10)
	}
	for _, w := range l.Waiters {
		text := describeWaiter(w)
		rows[0].Waiters = append(rows[0].Waiters, Waiter{Key: rowKey(w.Position, text), Text: text})
	}
	return rows
}

// roleNotes has a suffix for the roles that say more than that a process wants the lock.
var roleNotes = map[api.Role]string{
	api.RoleJob: " (job)", api.RoleLeader: " (candidate)", api.RoleFixedLeader: " (candidate)", api.RoleShard: " (candidate)",
}

// describeWaiter returns the host, the process and the role of w, such as "b: backup.sh, pid 42 (job)".
func describeWaiter(w api.LockWaiter) string {
	text := sanitize(w.Node)
	if process := describeProcess(&api.LockHolder{Command: w.Command, PID: w.PID}, time.Time{}); process != "" {
		text += ": " + process
	}
	return text + roleNotes[w.Role]
}

// describeProcess describes the process that holds a lock. Unless now is zero, it includes how
// long the lock has been held.
func describeProcess(h *api.LockHolder, now time.Time) string {
	var words []string
	if h.Command != "" {
		words = append(words, sanitize(h.Command))
	}
	if pid := cmp.Or(h.HostPID, h.PID); pid != 0 {
		words = append(words, "pid "+strconv.Itoa(pid))
	}
	if h.Since != nil && !now.IsZero() {
		words = append(words, "for "+formatDuration(now.Sub(*h.Since)))
	}
	return strings.Join(words, ", ")
}
