//go:build unix

package runner

import (
	"io/fs"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/locker"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/internal/base/neterr"
	"github.com/peerhq/peer/lockclient"
)

func TestOnlyAnAgentThatHasNotStartedIsAwaitedForAMinute(t *testing.T) {
	for name, tt := range map[string]struct {
		err         error
		awaitsAgent bool
		want        time.Duration
	}{
		"no socket":            {&locker.NoAgentError{Err: fs.ErrNotExist}, true, time.Minute},
		"a closed port":        {&api.UnreachableError{Err: syscall.ECONNREFUSED}, true, time.Minute},
		"a time limit":         {&locker.NoAgentError{Err: fs.ErrNotExist}, false, 0},
		"a hung agent":         {&locker.NoAgentError{Err: locker.ErrAgentSilent}, true, 0},
		"a forbidden socket":   {&locker.NoAgentError{Err: &neterr.DeniedSocketError{PortErr: syscall.ECONNREFUSED}}, true, 0},
		"Redis is unreachable": {&lockclient.UnavailableError{Err: syscall.ECONNREFUSED}, true, 0},
		"success":              {nil, true, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var notes strings.Builder
				boot := newBootWait(&Spec{AwaitsAgent: tt.awaitsAgent, Out: &output.Printer{Stderr: &notes}})
				began := time.Now()
				for boot.continuesAfter(tt.err) {
					if strings.Count(notes.String(), "for the agent to start") != 1 {
						t.Fatalf("after %v, the notes are %q; want exactly one about the wait", time.Since(began), &notes)
					}
					time.Sleep(time.Second)
				}
				if waited := time.Since(began); waited != tt.want {
					t.Errorf("waited %v, want %v", waited, tt.want)
				}
			})
		})
	}
}
