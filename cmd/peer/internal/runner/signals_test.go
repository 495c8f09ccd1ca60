//go:build unix

package runner

import (
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/app/elector"
)

func TestExitSignalReportsOnlyASignalThatEndedTheCommand(t *testing.T) {
	const hup, term = syscall.SIGHUP, syscall.SIGTERM
	crashed := exit.WithCode(1, nil)
	for name, c := range map[string]struct {
		sig  syscall.Signal
		ago  time.Duration
		end  error
		want syscall.Signal
	}{
		"an end right after HUP":      {hup, 0, crashed, hup},
		"a crash long after HUP":      {hup, time.Hour, crashed, 0},
		"a crash long after QUIT":     {syscall.SIGQUIT, time.Hour, crashed, 0},
		"a slow death by HUP":         {hup, time.Hour, exit.BySignal(hup), hup},
		"a yield after HUP":           {hup, 0, &elector.StopError{}, 0},
		"a slow stop after TERM":      {term, time.Hour, crashed, term},
		"a yield after TERM":          {term, time.Hour, &elector.StopError{}, term},
		"an end right after a signal": {syscall.SIGUSR1, 0, crashed, 0},
	} {
		var s Signals
		s.record(c.sig, time.Now().Add(-c.ago))
		if got := s.ExitSignal(c.end); got != c.want {
			t.Errorf("%s: ExitSignal = %d, want %d", name, got, c.want)
		}
	}
}
