package httpserver

import (
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/peerhq/peer/internal/testkit/testenv"
)

// Requests on the same connection may carry different PIDs. Each PID is translated separately.
func TestTranslatePID(t *testing.T) {
	listener, err := net.Listen("unix", filepath.Join(t.TempDir(), "s"))
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	client, err := net.Dial("unix", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	accepted, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer accepted.Close()

	conn := &Conn{Conn: accepted, limiter: &connLimiter{unixSocket: true}}
	const noProcess = 1 << 30
	own := os.Getpid()
	for _, tt := range []struct{ sent, want int }{{noProcess, 0}, {own, own}, {noProcess, 0}, {0, 0}, {own, own}} {
		if got := conn.TranslatePID(tt.sent); got != tt.want {
			t.Errorf("TranslatePID(%d) = %d, want %d", tt.sent, got, tt.want)
		}
	}
}

// Under hidepid, the pidfd stands in for the status of another user's process.
func TestPidfdShowsTheSameIDsAsTheStatus(t *testing.T) {
	fd, err := unix.PidfdOpen(os.Getpid(), unix.PIDFD_NONBLOCK)
	if err != nil {
		testenv.Unavailable(t, "pidfd", "it needs Linux 5.10: "+err.Error())
	}
	unix.Close(fd)
	_, want := readProcStatus(os.Getpid())
	if got := readPidfdIDs(os.Getpid()); len(want) == 0 || !slices.Equal(got, want) {
		t.Errorf("readPidfdIDs = %v, want %v", got, want)
	}
}
