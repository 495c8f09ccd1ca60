//go:build unix

package guard

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/peerhq/peer/cmd/peer/internal/self"
)

// pipesVar is the environment variable with the guard's descriptors. The command does not
// get it, because its environment is sent separately, through a pipe.
const pipesVar = "PEER_LOCK_GUARD_PIPES"

// minPipeFDs are the lower bounds to try for the descriptors of the guard's pipes. The first is
// above the descriptors that shell scripts use, which the command inherits unchanged. If it
// exceeds the limit on open files, the next is tried.
var minPipeFDs = []int{100, 10, 3}

// guards holds the guard processes that this process has started and not yet reaped. It is
// locked during a start, because any other new process would inherit the descriptors meant for
// that guard.
var guards = struct {
	sync.Mutex
	pids map[int]bool
}{pids: map[int]bool{}}

// singleCPUEnv limits the guard's Go runtime to one CPU, which saves a fifth of its memory, 0.6 MB
// on two CPUs. The command does not inherit it: its environment is sent through a pipe.
const singleCPUEnv = "GOMAXPROCS=1"

// launch starts the guard process and returns its process ID. The guard reads messages from this
// process, the lock holder, from the pipe orders, and writes its own to the pipe reports.
//
// The guard has its own process group, so that a signal that kills the holder's group does not kill
// the guard before it has stopped the command.
func launch(cfg Config, orders, reports *os.File) (int, error) {
	program, err := self.Path()
	if err != nil {
		return 0, fmt.Errorf("find own executable: %w", err)
	}
	guards.Lock()
	defer guards.Unlock()
	var nums []string
	for _, f := range []*os.File{orders, reports} {
		fd, err := inheritableFD(f)
		if err != nil {
			return 0, fmt.Errorf("place the guard's pipe: %w", err)
		}
		defer unix.Close(fd)
		nums = append(nums, strconv.Itoa(fd))
	}
	if cfg.Conn != nil {
		fd, err := inheritableConnFD(cfg.Conn)
		if err != nil {
			return 0, fmt.Errorf("place the hold's connection: %w", err)
		}
		defer unix.Close(fd)
		nums = append(nums, strconv.Itoa(fd))
	}
	files := []uintptr{0, 1, 2}
	if cfg.Stdin != nil {
		files[0] = cfg.Stdin.Fd()
	}
	if cfg.Output != nil {
		files[1] = cfg.Output.Fd()
		files[2] = cfg.Output.Fd()
	}
	if cfg.Stderr != nil {
		files[2] = cfg.Stderr.Fd()
	}
	// This uses syscall instead of os, because an os.File would change the blocking mode of
	// descriptors that other processes share.
	pid, _, err := syscall.StartProcess(program, []string{Name, cfg.Title}, &syscall.ProcAttr{
		Env:   slices.Concat([]string{singleCPUEnv}, cfg.Env, []string{pipesVar + "=" + strings.Join(nums, ",")}),
		Dir:   cfg.Dir,
		Files: files,
		Sys:   &syscall.SysProcAttr{Setpgid: true},
	})
	if err != nil {
		return 0, fmt.Errorf("start the guard: %w", err)
	}
	guards.pids[pid] = true
	return pid, nil
}

// inheritableFD returns a copy of f that the guard inherits. The caller must close it.
func inheritableFD(f *os.File) (int, error) { return duplicateFD(f.Fd()) }

// inheritableConnFD is inheritableFD for a connection, which must stay non-blocking.
func inheritableConnFD(c syscall.RawConn) (fd int, err error) {
	cerr := c.Control(func(from uintptr) { fd, err = duplicateFD(from) })
	return fd, errors.Join(cerr, err)
}

// duplicateFD copies a descriptor to the lowest free number at or above one of minPipeFDs.
func duplicateFD(from uintptr) (fd int, err error) {
	for _, first := range minPipeFDs {
		fd, err = unix.FcntlInt(from, unix.F_DUPFD, first)
		if !errors.Is(err, unix.EINVAL) {
			break
		}
	}
	return fd, err
}

// inheritedPipes returns the guard's pipes from the environment, and the descriptor of
// Config.Conn, -1 without one. The command must not inherit the pipes: as long as it had
// a copy, the guard would not notice the holder's death.
func inheritedPipes() (orders, reports *os.File, conn int, err error) {
	var fds []int
	for s := range strings.SplitSeq(os.Getenv(pipesVar), ",") {
		fd, err := strconv.Atoi(s)
		if err != nil {
			return nil, nil, 0, errStartedByHand
		}
		fds = append(fds, fd)
	}
	conn = -1
	if len(fds) == 3 {
		conn = fds[2]
		fds = fds[:2]
	}
	if len(fds) != 2 {
		return nil, nil, 0, errStartedByHand
	}
	for _, fd := range fds {
		var st unix.Stat_t
		if err := unix.Fstat(fd, &st); err != nil || st.Mode&unix.S_IFMT != unix.S_IFIFO {
			return nil, nil, 0, errStartedByHand
		}
		unix.CloseOnExec(fd)
	}
	return os.NewFile(uintptr(fds[0]), "orders"), os.NewFile(uintptr(fds[1]), "reports"), conn, nil
}

var errStartedByHand = errors.New(Name + " is started by `peer lock`, not by hand")
