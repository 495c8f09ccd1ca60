// Package sdnotify speaks systemd's notify protocol for `peer elect` and its COMMANDs.
//
//	COMMAND ─► a socket of this process ─► Unit ─► NOTIFY_SOCKET
//
// While no COMMAND runs, the unit is ready and this process feeds the watchdog. While one runs,
// both are up to COMMAND, as they would be without peer. All messages reach systemd from this
// process, so NotifyAccess=main is enough.
//
// Nothing waits for systemd. If its socket is full, readiness, the status and the watchdog's ping
// are sent again later, and COMMAND's other messages are lost.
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

// resendAfter is the pause before systemd is tried again. Its socket fills up while it reloads.
const resendAfter = 250 * time.Millisecond

// Config describes the candidate.
type Config struct {
	Election     string
	Shards       int  // 0: one leader
	ReadyAtStart bool // COMMAND sends no READY=1
}

// A Unit is the systemd unit of this process. The methods of a nil Unit do nothing.
type Unit struct {
	systemdAddr string       // the address of its socket
	socket      *relaySocket // nil if COMMAND must tell systemd itself
	relaying    sync.WaitGroup

	mu     sync.Mutex
	state  *state
	timer  *time.Timer
	closed bool
}

// Start returns the unit that env describes. It returns nil if there is none, or if the watchdog
// belongs to another process, which then speaks for the unit. An error says that COMMAND's messages
// cannot be relayed; the Unit works nevertheless.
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

// Behind says that this candidate waits for a lock that holder has.
func (u *Unit) Behind(holder string) {
	u.update(func(s *state) { s.setWaiting(holder, "") })
}

// Blocked says why this candidate cannot wait for a lock. With nil it can again.
func (u *Unit) Blocked(why error) {
	reason := ""
	if why != nil {
		reason = why.Error()
	}
	u.update(func(s *state) { s.setWaiting("", reason) })
}

// Note adds text to the status of a standby.
func (u *Unit) Note(text string) {
	u.update(func(s *state) { s.setWaiting(s.holder, text) })
}

// Run says that a COMMAND is about to start under a lock, and that it is stopped when ctx ends.
// The caller calls ended after COMMAND.
func (u *Unit) Run(ctx context.Context, lock string, fence uint64) (ended func()) {
	c := &command{lock: lock, fence: fence}
	u.update(func(s *state) { s.start(c, time.Now()) })
	forget := context.AfterFunc(ctx, func() {
		u.update(func(*state) { c.stopping = true })
	})
	return func() {
		forget()
		u.update(func(s *state) { s.end(c, time.Now()) })
	}
}

// Close ends all messages, and removes the socket. No COMMAND may run any more.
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

// update calls f, and tells systemd what is due then.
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
