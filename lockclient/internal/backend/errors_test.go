package backend

import (
	"errors"
	"io"
	"net"
	"strings"
	"syscall"
	"testing"
)

func TestOnlyFailuresOfRedisAreBlamedOnIt(t *testing.T) {
	for want, err := range map[string]error{
		"Redis or a proxy closed": io.EOF,
		"this client gave up":     errSilentConnection,
		"no free local port":      &dialError{addr: "r1:6379", announcer: "the Sentinels announce", err: &net.OpError{Op: "dial", Err: syscall.EADDRNOTAVAIL}},
	} {
		e, _ := errors.AsType[*Error](classifyError("r1:6379", err))
		if got := e.Error() + "; " + e.Fix; !strings.Contains(got, want) {
			t.Errorf("%v is explained as %q, want %q", err, got, want)
		}
	}
}
