// Package sdnotify implements systemd's notify protocol for `peer elect` and its child processes,
// called COMMANDs. A candidate runs a COMMAND while it leads, or one for each shard that it owns.
//
//	COMMAND ─► a socket of this process ─► Unit ─► NOTIFY_SOCKET
//
// While no COMMAND runs, the unit is ready and this process pings the watchdog. While one runs,
// COMMAND is responsible for both, as it would be without peer. All messages reach systemd from this
// process, so NotifyAccess=main is enough.
//
// No call blocks on systemd. If its socket is full, readiness, the status and the watchdog ping are
// sent again later, and COMMAND's other messages are lost.
package sdnotify

import (
	"context"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/environ"
)

// resendAfter is the delay before a failed message is resent. systemd's socket fills up while
// systemd reloads.
const resendAfter = 250 * time.Millisecond

// Config describes the election in which this process is a candidate.
type Config struct {
	Election     string
	Shards       int  // 0 for an election with a single leader
	ReadyAtStart bool // COMMAND sends no READY=1
}

// A Unit is the systemd unit of this process. The methods of a nil Unit do nothing.
type Unit struct {
	systemdAddr string       // systemd's NOTIFY_SOCKET
	socket      *relaySocket // nil if COMMAND must notify systemd directly
	relaying    sync.WaitGroup

	mu     sync.Mutex
	state  *state
	timer  *time.Timer
	closed bool
}

// Start returns the unit that env describes. It returns nil if there is none, or if the watchdog
// belongs to another process, which then notifies systemd itself. An error means that COMMAND's
// messages cannot be relayed; the returned Unit is still usable.
func Start(env environ.List, cfg Config) (*Unit, error) {
	addr := env.Get("NOTIFY_SOCKET")
	watchdogPID := env.Get("WATCHDOG_PID")
	otherProcess := watchdogPID != "" && watchdogPID != strconv.Itoa(os.Getpid())
	if !supported || addr == "" || otherProcess {
		return nil, nil
	}
	u := &Unit{systemdAddr: addr, state: newState(cfg, parseMicroseconds(env.Get("WATCHDOG_USEC")), time.Now())}
	var err error
	u.socket, err = listen()
	u.update(func(*state) {})
	if err == nil {
		u.relaying.Go(func() { u.socket.serve(u.relay) })
	}
	return u, err
}

// Environ returns env with the socket that COMMAND must notify.
func (u *Unit) Environ(env environ.List) environ.List {
	if u == nil || u.socket == nil {
		return env
	}
	const key = "NOTIFY_SOCKET="
	env = slices.DeleteFunc(slices.Clone(env), func(kv string) bool { return strings.HasPrefix(kv, key) })
	return append(env, key+u.socket.addr)
}

// SetStandby records that this candidate is a standby, waiting for the lock that holder has.
func (u *Unit) SetStandby(holder string) {
	u.update(func(s *state) { s.setWaiting(holder, "") })
}

// SetBlocked records why this candidate cannot campaign at the moment, for the unit's status. A nil
// error clears the reason.
func (u *Unit) SetBlocked(why error) {
	reason := ""
	if why != nil {
		reason = why.Error()
	}
	u.update(func(s *state) { s.setWaiting("", reason) })
}

// SetNote adds text to the status of a standby.
func (u *Unit) SetNote(text string) {
	u.update(func(s *state) { s.setWaiting(s.holder, text) })
}

// TrackCommand records that a COMMAND is about to start under the given lock. The end of ctx marks COMMAND as
// stopping. The caller must call ended after COMMAND has exited.
func (u *Unit) TrackCommand(ctx context.Context, lock string, fence uint64) (ended func()) {
	c := &command{lock: lock, fence: fence}
	u.update(func(s *state) { s.start(c, time.Now()) })
	stopAfterFunc := context.AfterFunc(ctx, func() {
		u.update(func(*state) { c.stopping = true })
	})
	return func() {
		stopAfterFunc()
		u.update(func(s *state) { s.end(c, time.Now()) })
	}
}

// Close stops all notifications, and removes the relay socket. No COMMAND may still be running.
func (u *Unit) Close() {
	if u == nil {
		return
	}
	u.mu.Lock()
	u.closed = true
	u.timer.Stop()
	u.mu.Unlock()
	if u.socket != nil {
		u.socket.close()
	}
	u.relaying.Wait()
}

// relay handles one message of a COMMAND, with the descriptors that came with it.
func (u *Unit) relay(message string, fds []int) {
	u.update(func(s *state) {
		if passThrough := s.handleMessage(message); passThrough != "" {
			_ = send(u.systemdAddr, passThrough, fds)
		}
	})
}

// update applies f to the state, sends systemd the messages that are due, and schedules the next
// update.
func (u *Unit) update(f func(*state)) {
	if u == nil {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.closed {
		return
	}
	f(u.state)
	now := time.Now()
	pause := resendAfter
	if u.state.sendDue(now, func(message string) error { return send(u.systemdAddr, message, nil) }) == nil {
		pause = u.state.nextDelay(now)
	}
	if u.timer == nil {
		u.timer = time.AfterFunc(pause, func() { u.update(func(*state) {}) })
	}
	u.timer.Reset(pause)
}
