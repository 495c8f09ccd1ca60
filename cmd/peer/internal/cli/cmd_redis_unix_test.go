//go:build unix

package cli

import (
	"context"
	"errors"
	"os"
	"syscall"
	"testing"
	"time"
)

func TestBrokenConnectionDoesNotInterruptARedisCommand(t *testing.T) {
	ctx, stop := redisAdminContext(t.Context())
	defer stop()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	r.Close()
	for range 10 { // the signal arrives asynchronously
		if _, err := w.WriteString("PING"); err != nil && !errors.Is(err, syscall.EPIPE) {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Millisecond)
	}
	if cause := context.Cause(ctx); cause != nil {
		t.Errorf("after SIGPIPE, the command ends with %q, want it to continue", cause)
	}
}
