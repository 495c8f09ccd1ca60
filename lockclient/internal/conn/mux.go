// Package conn shares one connection to a Redis among many callers.
//
// A Mux is the connection to one server. Callers append their commands to one buffer. A
// caller that finds no write in progress writes the whole buffer, so that commands of
// many callers cost one write (group commit). Replies arrive in the order of the
// commands. The first caller that waits reads for all, and passes that task on when it
// has its own reply: a single caller needs no second goroutine.
//
// A caller's context ends only that caller's wait: its command stays in the queue and its
// reply is dropped. Commands sent later over the same connection run later, see
// Call.Before.
//
// When a connection breaks, replies are lost, so it must be possible to send commands
// again.
package conn

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// maxPipes bounds the connections of a Mux: the one in use, older ones that owe replies,
	// and attempts to dial one.
	maxPipes = 4
	// maxIdle is how long a connection may have been idle and still be used: a firewall
	// may have forgotten it after that.
	maxIdle = time.Minute
)

var (
	// ErrLeft: the caller stopped waiting because its context ended. The command may
	// still run.
	ErrLeft = errors.New("left without a reply")
	// ErrClosed: the Mux is closed.
	ErrClosed = errors.New("connection closed")
)

// Config configures a Mux.
type Config struct {
	// Dial returns a connection that is ready for commands, and how many replies will
	// arrive on it first that nobody waits for. It must return when ctx is done.
	Dial func(ctx context.Context) (c net.Conn, replies int, err error)
	// Timeout is how long a reply may take before the connection counts as broken.
	Timeout time.Duration
}

// A Mux sends commands to one server. Normally it has one connection. If a reply or a dial
// takes too long, another one is dialled: the old one may be dead, because a firewall that
// forgets a connection tells nobody. Once the new one has answered and the old one still has
// not, the old one counts as broken, and the callers that wait for it get an error at once.
//
// It has a goroutine for each dial, for each connection whose waiting callers have all
// left, and for each large write: normally none. Close waits for all.
type Mux struct {
	cfg   Config
	life  context.Context
	end   context.CancelFunc
	tasks sync.WaitGroup

	callers atomic.Int64 // in Do and DoAll
	took    atomic.Int64 // how long the last reply took, in ns

	mu       sync.Mutex
	pipes    []*pipe       // the last one is used for new commands
	dials    int           // in progress: normally one at most
	dialled  time.Time     // when the last one began
	next     *outcome      // of the next dial that ends
	alarm    *time.Timer   // calls hurry; always set while there are callers
	alarmAt  time.Time     // when; zero if it is not set
	patience time.Duration // the shortest of all callers since the alarm was set
	closed   bool
}

// An outcome is that of a dial which began at began. It is valid once done is closed.
type outcome struct {
	done  chan struct{}
	began time.Time
	err   error
}

// Open returns a Mux. It dials at the first use.
func Open(cfg Config) *Mux {
	m := &Mux{cfg: cfg, next: &outcome{done: make(chan struct{})}}
	m.life, m.end = context.WithCancel(context.Background())
	m.alarm = time.AfterFunc(time.Hour, m.hurry)
	m.alarm.Stop()
	return m
}

// Close closes all connections, and returns when every goroutine has ended.
func (m *Mux) Close() {
	m.mu.Lock()
	m.closed = true
	pipes := m.pipes
	m.pipes = nil
	m.alarm.Stop()
	m.mu.Unlock()
	m.end()
	for _, p := range pipes {
		p.fail(ErrClosed)
	}
	m.tasks.Wait()
}

// Prepare starts a dial if there is no usable connection. It does not wait for it.
func (m *Mux) Prepare() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.closed && m.newest() == nil && m.dials == 0 {
		m.dial()
	}
}

// expect makes sure that hurry is called if a caller that comes at t gets no reply within
// patience. The caller holds m.mu.
func (m *Mux) expect(t time.Time, patience time.Duration) {
	if m.alarmAt.IsZero() || patience < m.patience {
		m.patience = patience
		m.setAlarm(t.Add(patience))
	}
}

// setAlarm makes hurry run at t, or earlier if it was to. The caller holds m.mu.
func (m *Mux) setAlarm(t time.Time) {
	if m.alarmAt.IsZero() || t.Before(m.alarmAt) {
		m.alarmAt = t
		m.alarm.Reset(time.Until(t))
	}
}

// hurry dials another connection if the newest one has owed a reply for longer than patience,
// or the last dial has taken longer. A server that is only slow gets few connections, because
// a reply may always take twice as long as the last one.
func (m *Mux) hurry() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.alarmAt = time.Time{}
	if m.closed || m.callers.Load() == 0 {
		return
	}
	since := m.dialled
	if p := m.newest(); p != nil {
		if t := p.silentSince(); t.After(since) {
			since = t
		}
	}
	patience := max(m.patience, 2*time.Duration(m.took.Load()))
	if time.Since(since) >= patience {
		since = time.Now()
		if len(m.pipes)+m.dials < maxPipes {
			m.dial()
		}
	}
	m.setAlarm(since.Add(patience))
}

// Do sends one command and waits for its reply: a string, an int64, a []any of these, or
// nil. An error reply of Redis is returned as an Error. When grace has passed since ctx
// was done, Do returns ErrLeft. When a reply has been missing for longer than patience, a
// new connection is dialled. The Call is nil if nothing was sent.
func (m *Mux) Do(ctx context.Context, grace, patience time.Duration, args []any) (any, *Call, error) {
	m.callers.Add(1)
	defer m.callers.Add(-1)
	c := &Call{}
	if err := m.sendAll(ctx, grace, patience, []*Call{c}, args); err != nil {
		return nil, nil, err
	}
	reply, err := c.wait(ctx, grace)
	return reply, c, err
}

// A Result is the reply to one command, see Mux.Do.
type Result struct {
	Value any
	Err   error
}

// DoAll is Do for several commands, which are sent together.
func (m *Mux) DoAll(ctx context.Context, patience time.Duration, commands [][]any) []Result {
	m.callers.Add(1)
	defer m.callers.Add(-1)
	results := make([]Result, len(commands))
	calls := make([]*Call, len(commands))
	for i := range calls {
		calls[i] = &Call{}
	}
	err := m.sendAll(ctx, 0, patience, calls, commands...)
	for i, c := range calls {
		if err != nil {
			results[i].Err = err
		} else {
			results[i].Value, results[i].Err = c.wait(ctx, 0)
		}
	}
	return results
}

// sendAll sends commands over a usable connection. It returns an error if there is none.
func (m *Mux) sendAll(ctx context.Context, grace, patience time.Duration, calls []*Call, commands ...[]any) error {
	for {
		p, err := m.pipe(ctx, grace, patience)
		if err != nil {
			return err
		}
		if p.send(calls, commands) {
			return nil
		}
	}
}

// pipe returns the connection to use, and waits for a dial if there is none. A silent
// connection is used until there is a better one, because it may only be slow.
func (m *Mux) pipe(ctx context.Context, grace, patience time.Duration) (*pipe, error) {
	var leave time.Time
	came := time.Now()
	for {
		m.mu.Lock()
		if m.closed {
			m.mu.Unlock()
			return nil, ErrClosed
		}
		m.expect(came, patience)
		if p := m.newest(); p != nil {
			m.mu.Unlock()
			return p, nil
		}
		if m.dials == 0 {
			m.dial()
		}
		next := m.next
		m.mu.Unlock()
		if !await(next.done, ctx, grace, &leave) {
			return nil, ErrLeft
		}
		if next.err != nil && !next.began.Before(came) {
			return nil, next.err // an older dial may have failed for a reason that no longer exists
		}
	}
}

// await waits for done. It returns false when grace has passed since ctx was done. It
// stores that time in leave, for further calls.
func await[T any](done <-chan T, ctx context.Context, grace time.Duration, leave *time.Time) bool {
	select {
	case <-done:
		return true
	case <-ctx.Done():
	}
	if leave.IsZero() {
		*leave = time.Now().Add(grace)
	}
	t := time.NewTimer(time.Until(*leave))
	defer t.Stop()
	select {
	case <-done:
		return true
	case <-t.C:
		return false
	}
}

// newest returns the connection to use, or nil if there is none. The caller holds m.mu.
func (m *Mux) newest() *pipe {
	m.sweep()
	if n := len(m.pipes); n > 0 && m.pipes[n-1].usable() {
		return m.pipes[n-1]
	}
	return nil
}

// sweep removes broken connections from m.pipes. The caller holds m.mu.
func (m *Mux) sweep() {
	alive := m.pipes[:0]
	for _, p := range m.pipes {
		if !p.broken() {
			alive = append(alive, p)
		}
	}
	clear(m.pipes[len(alive):])
	m.pipes = alive
}

// dial starts a dial. The caller holds m.mu.
func (m *Mux) dial() {
	began := time.Now()
	m.dials++
	m.dialled = began
	m.tasks.Go(func() {
		c, replies, err := m.cfg.Dial(m.life)
		m.mu.Lock()
		defer m.mu.Unlock()
		m.dials--
		switch {
		case err != nil:
		case m.closed:
			err = ErrClosed
			m.tasks.Go(func() { c.Close() })
		default:
			m.add(newPipe(m, c, replies))
		}
		m.next.began, m.next.err = began, err
		close(m.next.done)
		m.next = &outcome{done: make(chan struct{})}
	})
}

// add adds a new connection. The caller holds m.mu.
func (m *Mux) add(p *pipe) {
	m.pipes = append(m.pipes, p)
	p.mu.Lock()
	p.ensureReader()
	p.mu.Unlock()
	for _, p := range m.pipes {
		p.several.Store(len(m.pipes) > 1)
	}
}

// answered is called when p has answered and there are older connections. It closes those
// that owe no reply, or have owed one since before p was dialled.
func (m *Mux) answered(p *pipe) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if n := len(m.pipes); n == 0 || m.pipes[n-1] != p {
		return
	}
	for _, old := range m.pipes[:len(m.pipes)-1] {
		old.retire(p.born)
	}
	m.sweep()
	p.several.Store(len(m.pipes) > 1)
}

// errSilent ends a connection that is silent while a newer one answers.
var errSilent = io.ErrUnexpectedEOF
