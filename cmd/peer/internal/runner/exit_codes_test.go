//go:build unix

package runner

import (
	"errors"
	"io"
	"os"
	"syscall"
	"testing"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/guard"
	"github.com/peerhq/peer/cmd/peer/internal/locker"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/internal/app/lockinfo"
	"github.com/peerhq/peer/lockclient"
)

func candidateSpec() *Spec {
	return &Spec{Args: []string{"work"}, Out: &output.Printer{Name: "elect", Stderr: io.Discard}}
}

func agentProblem(kind api.Kind) error { return kind.Problem(string(kind), "") }

// A flakyConnector can read its settings a given number of times.
type flakyConnector struct {
	locker.Connector
	reads int
}

func (c *flakyConnector) Client(...api.Option) (*api.Client, error) {
	c.reads--
	if c.reads < 0 {
		return nil, exit.WithCode(exit.Config, os.ErrNotExist)
	}
	return nil, nil
}

// settingsError returns the error for settings that vanish after they have been read that many times.
func settingsError(reads int) (err error) {
	connector := locker.Lasting(&flakyConnector{reads: reads})
	for err == nil {
		_, err = connector.Client()
	}
	return err
}

func TestRunIsRetryableUnlessSomebodyMustActFirst(t *testing.T) {
	spec := candidateSpec()
	failedStart := func(code int, cause error) error {
		return spec.startError(&guard.StartError{Path: "/bin/sh", Code: code, Err: cause})
	}
	for _, tt := range []struct {
		err  error
		want bool
	}{
		{failedStart(exit.NotFound, syscall.ENOENT), false},
		{failedStart(exit.NotRunnable, syscall.ENOEXEC), false},
		{spec.commandError(guard.Result{Code: 130, Foreground: true}, nil), false},

		{transientStartError{failedStart(exit.NotRunnable, syscall.ETXTBSY)}, true},
		{failedStart(exit.LockLost, errors.New("the deadline passed")), true},
		{spec.startError(errors.New("the guard cannot be started")), true},
		{spec.commandError(guard.Result{Code: exit.NotFound}, nil), true},
		{spec.commandError(guard.Result{Code: exit.NotFound}, errors.New("the guard died")), true},
		{spec.commandError(guard.Result{Code: 143, Signal: syscall.SIGTERM}, nil), true},
		{exit.WithCode(exit.LockLost, lockclient.ErrLost), true},
	} {
		if got := Retryable(tt.err, true); got != tt.want {
			t.Errorf("Retryable(%q) = %v, want %v", tt.err, got, tt.want)
		}
	}
}

func TestObstacleAgreesWithTheExitStatus(t *testing.T) {
	redis := func(cause lockclient.Cause) error { return &lockclient.UnavailableError{Cause: cause, Err: io.EOF} }
	for _, tt := range []struct {
		err      error
		want     obstacle
		wantCode int
	}{
		{lockinfo.GrantLost(lockclient.ErrLost), outage, 69},
		{lockclient.ErrNotReplicated, outage, 69},
		{redis(lockclient.CauseTimeout), outage, 69},
		{redis(lockclient.CauseNewPrimary), outage, 69},
		{&locker.NoAgentError{Err: io.EOF}, outage, 69},
		{&api.UnreachableError{Err: io.EOF}, outage, 69},
		{agentProblem(api.KindRedis), outage, 69},
		{agentProblem(api.KindStopping), outage, 69},
		{agentProblem(api.KindTooManyLeases), outage, 69},
		{settingsError(1), outage, 69},
		{redis(lockclient.CausePassword), denial, 77},
		{redis(lockclient.CausePermission), denial, 77},
		{agentProblem(api.KindUnauthorized), denial, 77},
		{agentProblem(api.KindNotAllowed), denial, 77},
		{settingsError(0), otherObstacle, 78},
		{agentProblem(api.KindNoRedis), otherObstacle, 78},
		{agentProblem(api.KindInternal), otherObstacle, 1},
		{&lockclient.HeldError{Cause: redis(lockclient.CauseTimeout)}, otherObstacle, 69}, // by --exit-on-timeout
	} {
		spec := candidateSpec()
		spec.TimeoutExitCode = 69
		converted := spec.AcquireError("demo", tt.err)
		code, _ := exit.CodeOf(converted)
		if before, after := obstacleOf(tt.err), obstacleOf(converted); before != tt.want || after != tt.want || code != tt.wantCode {
			t.Errorf("%q: obstacle %d, then %d with status %d; want %d and %d", tt.err, before, after, code, tt.want, tt.wantCode)
		}
	}
}
