//go:build linux

package guard_test

import (
	"fmt"
	"io"
	"os"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// terminalState describes the terminal on standard error, if there is one.
func terminalState() string {
	group, err := unix.IoctlGetInt(2, unix.TIOCGPGRP)
	if err != nil {
		return ""
	}
	modes, _ := unix.IoctlGetTermios(2, unix.TCGETS)
	return fmt.Sprintf(" foreground=%v echo=%v", group == syscall.Getpgrp(), modes.Lflag&unix.ECHO != 0)
}

// inTerminal runs a holder of script as the leader of a session with a terminal, and returns
// the words on the screen.
func inTerminal(t *testing.T, prefix, grace, script string) string {
	t.Helper()
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Skip("needs a pseudo-terminal: ", err)
	}
	defer master.Close()
	_ = unix.IoctlSetPointerInt(int(master.Fd()), unix.TIOCSPTLCK, 0)
	n, _ := unix.IoctlGetInt(int(master.Fd()), unix.TIOCGPTN)
	tty, err := os.OpenFile(fmt.Sprint("/dev/pts/", n), os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	cmd := holderWithGrace(t, prefix, grace, script)
	cmd.Stdin = tty
	cmd.Stdout = tty
	cmd.Stderr = tty
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	err = cmd.Run()
	tty.Close()
	if err != nil {
		t.Fatal(err)
	}
	screen, _ := io.ReadAll(master) // ends with EIO
	return strings.Join(strings.Fields(string(screen)), " ")
}

// The holder takes the terminal while the command is suspended and after it exits. A resumed
// command gets the terminal back only if it was in the foreground before. In that case the holder's
// WINCH is not forwarded, because the terminal sends WINCH itself.
func TestTerminalMovesBetweenHolderAndCommand(t *testing.T) {
	t.Parallel()
	const (
		functions = `stat() { read -r l </proc/$$/stat; set -- ${l##*\) }; group=$3 holder=$4 foreground=$6; }
			has() { stat; if [ $group = $foreground ]; then echo has; else echo lacks; fi; }
			stop() { stat; kill -USR2 $holder; while :; do :; done; }
			`
		suspend   = `trap 'w=winch' WINCH; trap 'on=1' USR1; has; kill -TSTP $$; until [ $on ]; do :; done; has; echo $w`
		suspended = " suspended foreground=true echo=true "
		ended     = " defied=false err=<nil> foreground=true echo=true"
	)
	for name, c := range map[string]struct{ prefix, grace, script, begins string }{
		"interactive":             {"exec", "10s", suspend, "has" + suspended + "has ended code=0"},
		"other input":             {"exec </dev/null", "10s", suspend, "lacks" + suspended + "lacks winch ended code=0"},
		"a stop restores echo":    {"exec", "10s", "stty -echo; trap exit TERM; stop", "ended"},
		"a stop is not suspended": {"exec", "50ms", "trap 'kill -TSTP $$' TERM; stop", "ended"},
	} {
		if got := inTerminal(t, c.prefix, c.grace, functions+c.script); !strings.HasPrefix(got, c.begins) || !strings.HasSuffix(got, ended) {
			t.Errorf("%s: terminal output = %q, want the prefix %q and the suffix %q", name, got, c.begins, ended)
		}
	}
}
