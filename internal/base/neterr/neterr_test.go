package neterr_test

import (
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/base/neterr"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// checkClass fails the test unless err is in the class want and in no other.
func checkClass(t *testing.T, err error, want string) {
	t.Helper()
	for class, matches := range map[string]func(error) bool{
		"refused":        neterr.Refused,
		"reset":          neterr.Reset,
		"unreachable":    neterr.Unreachable,
		"timed out":      neterr.TimedOut,
		"in use":         neterr.AddrInUse,
		"not available":  neterr.AddrNotAvailable,
		"too many files": neterr.TooManyFiles,
	} {
		if got := matches(err); got != (class == want) {
			t.Errorf("error %v: matches class %q = %v, want only the class %q", err, class, got, want)
		}
	}
}

func TestRealSocketErrorsAreClassified(t *testing.T) {
	addr := "127.0.0.1:" + testenv.FreePort()
	_, err := net.Dial("tcp", addr)
	checkClass(t, err, "refused")

	l, err := net.Listen("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	_, err = net.Listen("tcp", addr)
	checkClass(t, err, "in use")

	client, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	server, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	server.Close()
	client.SetDeadline(time.Now().Add(time.Minute))
	for err == nil { // the first write provokes the reset
		_, err = client.Write([]byte("x"))
	}
	checkClass(t, err, "reset")
}

func TestSimulatedSocketErrorsAreClassified(t *testing.T) {
	checkClass(t, nil, "")
	for err, want := range map[error]string{
		syscall.ECONNREFUSED:   "refused",
		syscall.EPIPE:          "reset",
		syscall.EHOSTUNREACH:   "unreachable",
		syscall.ENETUNREACH:    "unreachable",
		syscall.ETIMEDOUT:      "timed out",
		syscall.EADDRNOTAVAIL:  "not available",
		syscall.EMFILE:         "too many files",
		syscall.EHOSTDOWN:      "", // its errno on macOS means a reset on Windows
		os.ErrDeadlineExceeded: "",
	} {
		checkClass(t, &net.OpError{Op: "dial", Err: err}, want)
	}
}
