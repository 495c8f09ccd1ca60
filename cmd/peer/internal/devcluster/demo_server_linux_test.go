package devcluster

import (
	"fmt"
	"net"
	"os"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// Every tenth port is in use, except in one place. Few searches find 13 free ports in a row.
func TestDemoServerFindsItsPortsOnABusyHost(t *testing.T) {
	slow.Test(t)
	runtime.LockOSThread() // never unlocked, so the thread and its namespace end with the test
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		testenv.Unavailable(t, "netns", "it needs root: "+err.Error())
	}
	if err := os.WriteFile("/proc/sys/net/ipv4/ip_local_port_range", []byte("40000 40999"), 0o600); err != nil {
		t.Fatal(err)
	}
	for port := 40000; port <= 41000; port += 10 {
		if port == 40210 || port == 40220 { // Linux tries the lower half of the range first
			continue
		}
		used, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port))
		if err != nil {
			t.Fatal(err)
		}
		defer used.Close()
	}
	for range 5 {
		s, err := startDemoServer(13)
		if err != nil {
			t.Fatal(err)
		}
		s.close()
	}
}
