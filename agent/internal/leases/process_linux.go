package leases

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// A processWatcher reports when processes exit. It uses one file descriptor and one goroutine for each
// process, however many locks that process holds. If it gets no descriptor, as before Linux 5.10, that
// goroutine polls. The zero value is ready to use.
type processWatcher struct {
	linger time.Duration // the minimum life of a watch on a running process

	mu    sync.Mutex
	byPID map[int]*watchedProcess
}

type watchedProcess struct {
	pid        int
	fd         int           // a pidfd
	file       *os.File      // owns fd; nil if the process is polled
	unwatched  chan struct{} // closed to end the polling
	exited     context.Context
	markExited context.CancelFunc
	endLinger  context.CancelFunc
	watchers   int // guarded by processWatcher.mu
}

// onExit calls f in a new goroutine when the process pid has exited, unless stop is called first. The
// caller must call stop exactly once.
func (w *processWatcher) onExit(pid int, f func()) (stop func()) {
	p, err := w.watch(pid)
	if err != nil { // the process has exited
		go f()
		return func() {}
	}
	detach := context.AfterFunc(p.exited, f)
	return func() {
		detach()
		w.unwatch(pid, p)
	}
}

// watch returns the watch of a process. It fails only if there is no such process.
func (w *processWatcher) watch(pid int) (*watchedProcess, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	// After an exit, pid may belong to a new process.
	if p := w.byPID[pid]; p != nil && !p.hasExited() {
		p.watchers++
		return p, nil
	}
	fd, err := unix.PidfdOpen(pid, unix.PIDFD_NONBLOCK)
	if err == unix.ESRCH {
		return nil, err
	}
	return w.add(pid, fd), nil
}

// add begins to watch a process through the pidfd fd, or by polling if fd is negative. The caller
// holds w.mu.
func (w *processWatcher) add(pid, fd int) *watchedProcess {
	p := &watchedProcess{pid: pid, fd: fd, unwatched: make(chan struct{}), watchers: 1, endLinger: func() {}}
	p.exited, p.markExited = context.WithCancel(context.Background())
	if w.byPID == nil {
		w.byPID = map[int]*watchedProcess{}
	}
	w.byPID[pid] = p
	if fd < 0 {
		go p.pollForExit()
	} else {
		p.file = os.NewFile(uintptr(fd), "process")
		go p.awaitExit()
	}
	if w.linger > 0 {
		var lingering context.Context
		lingering, p.endLinger = context.WithTimeout(p.exited, w.linger)
		p.watchers++
		context.AfterFunc(lingering, func() { w.unwatch(pid, p) })
	}
	return p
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
	if !unused {
		return
	}
	close(p.unwatched)
	if p.file != nil {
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

// exitPollInterval is short enough that a waiter hardly notices it.
const exitPollInterval = 200 * time.Millisecond

// pollForExit is awaitExit without a pidfd. If the ID is reused between two polls it misses the exit,
// and the process's locks expire instead.
func (p *watchedProcess) pollForExit() {
	ticker := time.NewTicker(exitPollInterval)
	defer ticker.Stop()
	for !p.hasExited() {
		select {
		case <-ticker.C:
		case <-p.unwatched:
			return
		}
	}
	p.markExited()
}

// isZombie reports whether /proc shows that all threads of a process have exited. The state alone is
// that of the main thread.
func isZombie(pid int) bool {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	return bytes.Contains(status, []byte("\nState:\tZ")) && bytes.Contains(status, []byte("\nThreads:\t1\n"))
}

func (p *watchedProcess) hasExited() bool {
	if p.file == nil {
		return p.exited.Err() != nil || unix.Kill(p.pid, 0) == unix.ESRCH || isZombie(p.pid)
	}
	n, err := unix.Poll([]unix.PollFd{{Fd: int32(p.fd), Events: unix.POLLIN}}, 0)
	return n == 1 && err == nil
}
