package lockclient

import (
	"time"

	"github.com/peerhq/peer/lockclient/internal/lease"
)

const (
	// killMargin is how long before the end of a lease a command (a child process that runs under
	// the lock) gets SIGKILL, unless its grace period is short: on a busy host a process takes a
	// while to die.
	killMargin = 50 * time.Millisecond
	// maxGraceAfterLoss is the longest time from SIGTERM to SIGKILL once the lock is known to be
	// lost. It is short because the next holder's command may be running already. The command
	// should be dead within half a second, and on a host that is overloaded fourfold a killed
	// process takes up to 230 ms to exit.
	maxGraceAfterLoss = 250 * time.Millisecond
)

// A Lease is the time for which Redis has granted a lock: TTL, beginning after Sent.
type Lease struct {
	Sent time.Time     // when the last request was sent that acquired or renewed the lock
	TTL  time.Duration // duration of the lease, from the grant or renewal
	Lost time.Time     // when the lock was known to be lost; zero if it is not
}

// Deadlines are the times at which work under a lock must end.
type Deadlines struct {
	Hold time.Time // the lock is held until then, unless it is renewed
	Term time.Time // a command that runs under the lock gets TERM
	Kill time.Time // the command gets KILL if it has not ended
	Next time.Time // the next holder may begin
}

// Deadlines returns the deadlines of a lease at now, for a child process that is allowed the
// duration grace between SIGTERM and SIGKILL. All code that stops work under a lock uses these
// deadlines.
//
// Deadlines.Hold precedes the end of the lease by 1% of the time to live, at least 2 ms, because
// clocks do not run equally fast and Redis counts in milliseconds. As long as no loss is known,
// KILL comes before Hold. TERM comes grace before KILL, but not in the first half of the remaining
// time: a lock that was handed over to a waiter starts with a short lease, and needs time for its
// first renewal. Once the loss is known the next holder may begin at any moment: TERM comes at
// once, and KILL soon after.
func (l Lease) Deadlines(now time.Time, grace time.Duration) Deadlines {
	hold := l.Sent.Add(lease.SafeDuration(l.TTL))
	kill := hold.Add(-min(killMargin, grace/10))
	if !l.Lost.IsZero() {
		if soon := l.Lost.Add(min(grace, maxGraceAfterLoss)); soon.Before(kill) {
			kill = soon
		}
		return Deadlines{Hold: l.Lost, Term: l.Lost, Kill: kill, Next: l.Lost}
	}
	return Deadlines{Hold: hold, Term: kill.Add(-min(grace, max(0, hold.Sub(now)/2))), Kill: kill, Next: l.Sent.Add(l.TTL)}
}

// Deadlines returns the present deadlines of l, see Lease. Each renewal moves them.
func (l *Lock) Deadlines(grace time.Duration) Deadlines {
	if l == nil {
		return Deadlines{}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return Lease{Sent: l.leaseState.SentAt.Time, TTL: l.leaseState.GrantedFor, Lost: l.lostAt}.Deadlines(time.Now(), grace)
}

// Deadline returns the earliest time at which the lock can expire. Each renewal moves it. A
// loss or a release does not: see Valid.
func (l *Lock) Deadline() time.Time {
	if l == nil {
		return time.Time{}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.leaseState.ValidUntil.Time
}
