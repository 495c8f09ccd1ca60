//go:build unix

package guard

import (
	"os"
	"os/signal"
	"syscall"

	"golang.org/x/sys/unix"
)

// terminal is the controlling terminal. Its foreground process group may read it and gets
// signals such as ^C.
type terminal struct {
	f             *os.File
	commandUsesIt bool          // the command was in the foreground, or tried to use the terminal
	modes         *unix.Termios // saved by saveModes if the command starts in the foreground
}

// openTerminal returns nil if this process has no controlling terminal.
func openTerminal() *terminal {
	f, err := os.OpenFile("/dev/tty", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		return nil
	}
	return &terminal{f: f}
}

// detectInteractive reports whether standard input and output are both terminals, and records that in
// t.commandUsesIt. Only then does the command start in the foreground. In a pipeline (`peer lock … |
// less`) the other program may need the terminal, so the command gets it only when it tries to use
// it.
func (t *terminal) detectInteractive() bool {
	t.commandUsesIt = isTerminal(0) && isTerminal(1)
	return t.commandUsesIt
}

func isTerminal(fd int) bool {
	_, err := unix.IoctlGetTermios(fd, getTermios)
	return err == nil
}

// foreground returns the foreground process group, -1 if it is unknown.
func (t *terminal) foreground() int {
	g, err := unix.IoctlGetInt(int(t.f.Fd()), unix.TIOCGPGRP)
	if err != nil {
		return -1
	}
	return g
}

// setForeground makes pgid the foreground group.
func (t *terminal) setForeground(pgid int) {
	t.changeIgnoringTTOU(func(fd int) error { return unix.IoctlSetPointerInt(fd, unix.TIOCSPGRP, pgid) })
}

// saveModes remembers modes such as echo, for restoreModes.
func (t *terminal) saveModes() {
	if modes, err := unix.IoctlGetTermios(int(t.f.Fd()), getTermios); err == nil {
		t.modes = modes
	}
}

// restoreModes restores the saved modes, as a shell does after a job was killed.
func (t *terminal) restoreModes() {
	if t.modes != nil {
		t.changeIgnoringTTOU(func(fd int) error { return unix.IoctlSetTermios(fd, setTermios, t.modes) })
	}
}

// changeIgnoringTTOU calls f, which changes the terminal, with SIGTTOU ignored. This process is in
// a background group, so the change would otherwise raise SIGTTOU and stop it. No process may be
// started meanwhile, because it would inherit the ignored signal.
func (t *terminal) changeIgnoringTTOU(f func(fd int) error) {
	signal.Ignore(syscall.SIGTTOU)
	defer signal.Reset(syscall.SIGTTOU)
	_ = f(int(t.f.Fd())) // the terminal may be gone
}
