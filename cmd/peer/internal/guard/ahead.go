//go:build unix

package guard

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"syscall"
	"time"
)

// Ahead prestarts a guard, the process that supervises a command under a lock. Starting the guard
// is the slowest step, so with Ahead the command starts as soon as the lock is held. The zero value
// has no guard yet. An unused guard exits on Close, or when this process exits.
type Ahead struct {
	mu      sync.Mutex
	waiting *idleGuard
}

// Prepare starts the guard process unless it is running already. It uses cfg.Title, cfg.Dir, cfg.Stdin,
// cfg.Output, cfg.Stderr and cfg.Conn, and cfg.Hold, the handle of the lock: if this process dies
// before Start, the guard releases the lock. The other fields of cfg may still change. Errors are
// reported later, by Start.
func (a *Ahead) Prepare(cfg Config) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.waiting == nil {
		a.waiting, _ = startIdleGuard(cfg)
	}
	if a.waiting != nil {
		writeOrder(a.waiting.orders, order{Kind: orderWait, Run: &runOrder{Holder: os.Getpid(), Hold: cfg.Hold}})
	}
}

// Close ends the waiting guard process, if there is one.
func (a *Ahead) Close() {
	a.mu.Lock()
	s := a.waiting
	a.waiting = nil
	a.mu.Unlock()
	if s == nil {
		return
	}
	writeOrder(s.orders, order{Kind: orderDismiss})
	_ = syscall.Kill(s.pid, syscall.SIGCONT) // a stopped guard would not read the order
	s.orders.Close()
	s.reports.Close()
	_ = reapChild(s.pid)
}

// Start is like the function Start, but uses the waiting guard process if it is alive.
func (a *Ahead) Start(cfg Config) (*Guard, error) {
	a.mu.Lock()
	s := a.waiting
	a.waiting = nil
	a.mu.Unlock()
	if s != nil {
		if g, err := s.start(cfg); !errors.Is(err, errNoGuard) {
			return g, err
		}
	}
	return Start(cfg)
}

// idleGuard is a guard process that has no command yet. This process sends it messages through the
// pipe orders, and reads its messages from the pipe reports.
type idleGuard struct {
	pid             int
	orders, reports *os.File
}

// errNoGuard means that the guard ended before it started the command.
var errNoGuard = errors.New("start the guard: it exited immediately")

// startIdleGuard starts a guard process.
func startIdleGuard(cfg Config) (*idleGuard, error) {
	if err := becomeSubreaper(); err != nil {
		return nil, fmt.Errorf("become subreaper: %w", err)
	}
	ordersOut, orders, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("open the guard's pipe: %w", err)
	}
	reports, reportsIn, err := os.Pipe()
	if err != nil {
		ordersOut.Close()
		orders.Close()
		return nil, fmt.Errorf("open the guard's pipe: %w", err)
	}
	pid, err := launch(cfg, ordersOut, reportsIn)
	// Only the guard may keep these ends open, so that its death shows here as EPIPE and EOF.
	ordersOut.Close()
	reportsIn.Close()
	if err != nil {
		orders.Close()
		reports.Close()
		return nil, err
	}
	return &idleGuard{pid, orders, reports}, nil
}

// start runs cfg's command under the waiting guard.
func (s *idleGuard) start(cfg Config) (*Guard, error) {
	g := &Guard{
		pid:    s.pid,
		exited: make(chan struct{}), killed: make(chan struct{}),
		done:        make(chan struct{}),
		guardExited: make(chan struct{}),
		suspended:   make(chan syscall.Signal, 1),
		orders:      s.orders,
	}
	g.send(order{Kind: orderRun, Term: toBootClock(cfg.Deadlines.Term), Kill: toBootClock(cfg.Deadlines.Kill), Run: &runOrder{
		Path:   []byte(cfg.Path),
		Args:   toByteSlices(cfg.Args),
		Env:    toByteSlices(cfg.Env),
		Grace:  cfg.Grace,
		All:    cfg.All,
		Group:  syscall.Getpgrp(),
		Holder: os.Getpid(),
		Hold:   cfg.Hold,

		NoTerminal:      cfg.NoTerminal,
		BackgroundWait:  cfg.BackgroundWait,
		BackgroundUntil: cfg.BackgroundUntil,
	}})
	defer s.keepResuming()()
	in := bufio.NewReader(s.reports)
	first, err := readMessage[report](in)
	if first.Kind == reportStarting {
		g.job.pgid = first.Group
		first, err = readMessage[report](in)
		if err != nil {
			go g.readReports(in, s.reports) // the guard died, but the command may have run: do not run it again
			return g, nil
		}
	}
	if first.Kind == reportFailed {
		cause := errors.New(first.Text)
		if first.Errno != 0 {
			cause = syscall.Errno(first.Errno)
		}
		err = &StartError{Path: cfg.Path, Code: first.Code, Err: cause}
	}
	if err != nil {
		s.orders.Close()
		s.reports.Close()
		if werr := reapChild(s.pid); errors.Is(err, io.EOF) {
			err = fmt.Errorf("%w: %w", errNoGuard, errOr(werr, err))
		}
		return nil, err
	}
	g.job = job{first.PID, first.Group}
	go g.readReports(in, s.reports)
	return g, nil
}

// keepResuming sends SIGCONT to the guard each second, in case a signal has stopped it, until the
// caller calls stop. Once the command runs, Guard.Extend sends SIGCONT instead.
func (s *idleGuard) keepResuming() (stop func()) {
	done := make(chan struct{})
	go func() {
		t := time.NewTicker(time.Second)
		defer t.Stop()
		for {
			select {
			case <-t.C:
				_ = syscall.Kill(s.pid, syscall.SIGCONT)
			case <-done:
				return
			}
		}
	}()
	return func() { close(done) }
}
