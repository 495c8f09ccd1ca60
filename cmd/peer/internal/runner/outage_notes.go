//go:build unix

package runner

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/locker"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/internal/app/lockinfo"
	"github.com/peerhq/peer/lockclient"
)

// outageNotes is the locker.Observer of an Attempt. It shows the wait for the lock, and has the guard started
// in advance. It tells the user of an outage only when that has lasted for delay, because under cron any output
// causes a mail.
type outageNotes struct {
	attempt *Attempt
	delay   time.Duration

	mu      sync.Mutex
	pending *time.Timer // shows the current outage; nil if there is none

	pauseShown    sync.Once
	agentHasEnded atomic.Bool
}

func newOutageNotes(a *Attempt) *outageNotes {
	if a.spec.ConnectWait == 0 || output.IsTerminal(a.spec.Out.Stderr) {
		return &outageNotes{attempt: a}
	}
	return &outageNotes{attempt: a, delay: a.spec.ConnectWait}
}

// showPause explains the pause of a new primary, once. A request that does not wait for the lock
// returns that error instead of reporting it to its observer.
func (o *outageNotes) showPause(why error) {
	if o.delay == 0 {
		o.pauseShown.Do(func() { o.attempt.progress().Retrying(why) })
	}
}

func (o *outageNotes) Retrying(why error) {
	show := func() { o.attempt.progress().Retrying(why) }
	switch {
	case why == nil:
		if shown := o.stop(); shown || o.delay == 0 {
			show()
		}
	case lockinfo.IsPause(why) && o.delay > 0:
		o.stop()
	default:
		o.showLater(show)
	}
}

func (o *outageNotes) AgentEnded(addr string, why error) {
	o.agentHasEnded.Store(true)
	o.showLater(func() { o.attempt.progress().AgentEnded(addr, why) })
}

// Waiting ends an outage too: a new agent reports only the position in the queue.
func (o *outageNotes) Waiting(position int, holder lockclient.Holder) {
	o.stop()
	o.attempt.progress().Waiting(position, holder)
}

func (o *outageNotes) NearFront(tie locker.Tie) { o.attempt.prepareGuard(tie) }

// TieBroken ends the prepared guard, which has inherited the dead connection.
func (o *outageNotes) TieBroken() { o.attempt.guards.Close() }

func (o *outageNotes) showLater(show func()) {
	if o.delay == 0 {
		show()
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.pending == nil {
		o.pending = time.AfterFunc(o.delay, show)
	}
}

// stop ends the current outage, and reports whether the user has been told of it after a delay.
func (o *outageNotes) stop() (shown bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	shown = o.pending != nil && !o.pending.Stop()
	o.pending = nil
	return shown
}
