//go:build linux

package commandtest

import (
	"crypto/rand"
	"io"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// runInFakeUnit gives p the environment of a systemd unit with a watchdog, and returns the buffer
// that collects its notifications.
func runInFakeUnit(t *testing.T, p *process) *syncBuffer {
	t.Helper()
	addr := "@" + rand.Text()
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: addr})
	if err != nil {
		t.Fatal(err)
	}
	notifications := &syncBuffer{}
	done := make(chan struct{})
	go func() {
		defer close(done)
		_, _ = io.Copy(notifications, conn)
	}()
	t.Cleanup(func() {
		conn.Close()
		<-done
	})
	p.Env = append(p.Env, "NOTIFY_SOCKET="+addr, "WATCHDOG_USEC=200000")
	p.Args = append([]string{"sh", "-c", `WATCHDOG_PID=$$ exec "$@"`, "sh", p.Path}, p.Args[1:]...)
	p.Path = "/bin/sh"
	return notifications
}

func awaitNotification(t *testing.T, notifications *syncBuffer, text string) {
	t.Helper()
	testenv.Eventually(t, "systemd receives "+text, func() bool { return strings.Contains(notifications.String(), text) })
}

func TestElectNotifiesSystemd(t *testing.T) {
	t.Parallel()
	r := testredis.StartAny(t)
	leader := peerElect(t, r, "chief", "--", "sh", "-c", `echo "$NOTIFY_SOCKET"; exec sleep 600`)
	fromLeader := runInFakeUnit(t, leader)
	leader.start()
	testenv.Eventually(t, "COMMAND runs", func() bool { return leader.out.Len() > 0 })
	socket := strings.TrimSpace(leader.out.String())
	conn, err := net.Dial("unixgram", socket)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := io.WriteString(conn, "READY=1\nSTATUS=serving"); err != nil {
		t.Fatal(err)
	}
	awaitNotification(t, fromLeader, "READY=1\nSTATUS=leads chief, fence ")
	awaitNotification(t, fromLeader, "; serving\n")

	standby := peerElect(t, r, "chief", "--", "sleep", "600")
	fromStandby := runInFakeUnit(t, standby)
	standby.start()
	awaitNotification(t, fromStandby, "READY=1")
	awaitNotification(t, fromStandby, "STATUS=standby for chief: here (pid ")
	awaitNotification(t, fromStandby, "WATCHDOG=1\nWATCHDOG=1\nWATCHDOG=1\n")

	_ = leader.Process.Signal(syscall.SIGTERM)
	leader.code()
	if _, err := os.Stat(socket); err == nil {
		t.Errorf("the socket %s was not removed", socket)
	}
	awaitNotification(t, fromStandby, "STATUS=leads chief")
	_ = standby.Process.Signal(syscall.SIGTERM)
	standby.code()
}

func TestElectIsReadyWithoutAgent(t *testing.T) {
	t.Parallel()
	p := peerElect(t, testredis.StartAny(t), "--shards", "2", "mail", "--", "true")
	notifications := runInFakeUnit(t, p)
	p.start()
	awaitNotification(t, notifications, "READY=1")
	awaitNotification(t, notifications, "STATUS=runs none of 2 shards of mail; waiting for the agent")
	_ = p.Process.Signal(syscall.SIGTERM)
	p.code()
}

// Programs ping the systemd watchdog only if WATCHDOG_PID is unset or matches their own PID, so
// peer unsets the variable for COMMAND.
func TestLockUnsetsWatchdogPIDSoCommandCanPingSystemd(t *testing.T) {
	t.Parallel()
	p := peerLock(t, testredis.StartAny(t), "job", "--", "sh", "-c", `echo "${WATCHDOG_PID-unset} $WATCHDOG_USEC"`)
	runInFakeUnit(t, p)
	if code := p.run(); code != 0 || p.out.String() != "unset 200000\n" {
		t.Errorf("peer lock: exit status %d, output %q, want 0 and \"unset 200000\"", code, p.out.String())
	}
}
