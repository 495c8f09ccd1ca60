package leases

import (
	"context"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// A processWatcher reports when processes exit. It uses one file descriptor and one goroutine for each
// process, however many locks that process holds. The zero value is ready to use.
type processWatcher struct {
	linger time.Duration // the minimum life of a watch on a running process

	mu    sync.Mutex
	byPID map[int]*watchedProcess
}

type watchedProcess struct {
	fd         int      // a pidfd
	file       *os.File // owns fd
	exited     context.Context
	markExited context.CancelFunc
	endLinger  context.CancelFunc
	watchers   int // guarded by processWatcher.mu
}

// onExit calls f in a new goroutine when the process pid has exited, unless stop is called first. The
// caller must call stop exactly once. onExit does nothing if the kernel has no pidfd (before 5.10).
func (w *processWatcher) onExit(pid int, f func()) (stop func()) {
	p, err := w.watch(pid)
	if err != nil {
		if err == unix.ESRCH {
			go f()
		}
		return func() {}
	}
	detach := context.AfterFunc(p.exited, f)
	return func() {
		detach()
		w.unwatch(pid, p)
	}
}

func (w *processWatcher) watch(pid int) (*watchedProcess, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	// After an exit, pid may belong to a new process.
	if p := w.byPID[pid]; p != nil && !p.hasExited() {
		p.watchers++
		return p, nil
	}
	fd, err := unix.PidfdOpen(pid, unix.PIDFD_NONBLOCK)
	if err != nil {
		return nil, err
	}
	p := &watchedProcess{fd: fd, file: os.NewFile(uintptr(fd), "process"), watchers: 1, endLinger: func() {}}
	p.exited, p.markExited = context.WithCancel(context.Background())
	if w.byPID == nil {
		w.byPID = map[int]*watchedProcess{}
	}
	w.byPID[pid] = p
	go p.awaitExit()
	if w.linger > 0 {
		var lingering context.Context
		lingering, p.endLinger = context.WithTimeout(p.exited, w.linger)
		p.watchers++
		context.AfterFunc(lingering, func() { w.unwatch(pid, p) })
	}
	return p, nil
}

// stopLingering ends the watches that no lock needs.
func (w *processWatcher) stopLingering() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, p := range w.byPID {
		p.endLinger()
	}
}

func (w *processWatcher) unwatch(pid int, p *watchedProcess) {
	w.mu.Lock()
	p.watchers--
	unused := p.watchers == 0
	if unused && w.byPID[pid] == p {
		delete(w.byPID, pid)
	}
	w.mu.Unlock()
	if unused {
		p.file.Close()
	}
}

// awaitExit waits in the network poller, without a thread, until p exits or p.file is closed.
func (p *watchedProcess) awaitExit() {
	raw, err := p.file.SyscallConn()
	if err != nil {
		return
	}
	err = raw.Read(func(uintptr) bool { return p.hasExited() })
	if err == nil {
		p.markExited()
	}
}

func (p *watchedProcess) hasExited() bool {
	n, err := unix.Poll([]unix.PollFd{{Fd: int32(p.fd), Events: unix.POLLIN}}, 0)
	return n == 1 && err == nil
}
