package sdnotify

import (
	"crypto/rand"
	"io"
	"math"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/peerhq/peer/cmd/peer/internal/environ"
)

// startUnit returns a unit, COMMAND's NOTIFY_SOCKET, and systemd's socket, which nobody reads yet.
func startUnit(t *testing.T) (u *Unit, addr string, systemd *relaySocket) {
	systemd, err := listenAt("@" + rand.Text())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(systemd.close)
	env := environ.List{"NOTIFY_SOCKET=" + systemd.addr}
	if u, err = Start(env, Config{Election: "mail"}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(u.Close)
	return u, u.Environ(env).Get("NOTIFY_SOCKET"), systemd
}

// await reads from systemd's socket until a message contains text, and calls f with that message's
// descriptors.
func await(t *testing.T, systemd *relaySocket, text string, f func(fds []int)) {
	t.Helper()
	defer time.AfterFunc(time.Minute, systemd.close).Stop()
	found := false
	systemd.serve(func(message string, fds []int) {
		if strings.Contains(message, text) {
			found = true
			f(fds)
			systemd.close()
		}
	})
	if !found {
		t.Fatalf("systemd did not get %s", text)
	}
}

func TestFullSystemdSocketDoesNotBlockTheCaller(t *testing.T) {
	u, _, systemd := startUnit(t)
	for send(systemd.addr, "X=1", nil) == nil {
	}
	u.SetStandby("b")
	await(t, systemd, "READY=1\nSTATUS=standby for mail: b leads", func([]int) {})
}

// The relay must close the descriptors that it forwards, because systemd-notify waits until all
// copies of its barrier descriptor are closed.
func TestDescriptorsArePassedOnAndClosed(t *testing.T) {
	t.Setenv("TMPDIR", "/nonexistent") // as in a sandbox
	_, addr, systemd := startUnit(t)
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if err := send(addr, "BARRIER=1", []int{int(w.Fd())}); err != nil {
		t.Fatal(err)
	}
	w.Close()
	await(t, systemd, "BARRIER=1", func(fds []int) {
		for _, fd := range fds {
			_, _ = unix.Write(fd, []byte("x"))
		}
	})
	_ = r.SetReadDeadline(time.Now().Add(time.Minute))
	if got, err := io.ReadAll(r); string(got) != "x" || err != nil {
		t.Errorf("read from the forwarded pipe = %q, %v, want \"x\" and then EOF", got, err)
	}
}

func TestOtherUsersAreTrustedOnlyInTheUnit(t *testing.T) {
	other := uint32(os.Geteuid() + 1)
	if !isTrustedSender(&unix.Ucred{Uid: other, Pid: int32(os.Getpid())}) {
		t.Error("isTrustedSender = false for another user's process in the unit, want true")
	}
	if isTrustedSender(&unix.Ucred{Uid: other, Pid: math.MaxInt32}) {
		t.Error("isTrustedSender = true for a process outside the unit, want false")
	}
}

func TestWatchdogOfAnotherProcessIsLeftAlone(t *testing.T) {
	if u, err := Start(environ.List{"NOTIFY_SOCKET=@none", "WATCHDOG_PID=0"}, Config{}); u != nil || err != nil {
		t.Errorf("Start = %v, %v, want nil, nil", u, err)
	}
}
