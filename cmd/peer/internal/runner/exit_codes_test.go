//go:build unix

package runner

import (
	"context"
	"errors"
	"io"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/guard"
	"github.com/peerhq/peer/cmd/peer/internal/locker"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/internal/app/lockinfo"
	"github.com/peerhq/peer/lockclient"
)

// In these tables, needs is what someone must change before a retry can succeed. A candidate must end
// with such an error, and with no other.
const nothing = ""

func candidateSpec() *Spec {
	return &Spec{Args: []string{"work"}, Out: &output.Printer{Name: "elect", Stderr: io.Discard}}
}

func checkCandidate(t *testing.T, err error, ends bool, needs string) {
	t.Helper()
	if ends && needs == nothing {
		t.Errorf("%q ends the candidate, want a retry", err)
	}
	if !ends && needs != nothing {
		t.Errorf("%q is retried, want the candidate to end because it needs %s", err, needs)
	}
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

func TestRequestForALockEndsACandidateOnlyIfRetryingCannotHelp(t *testing.T) {
	redis := func(cause lockclient.Cause) error { return &lockclient.UnavailableError{Cause: cause, Err: io.EOF} }
	for _, tt := range []struct {
		err   error
		needs string
	}{
		{lockclient.ErrBadName, "another name"},
		{lockclient.ErrBadTTL, "another --ttl"},
		{&lockclient.SlotsError{}, "the same --slots on all hosts"},
		{agentProblem(api.KindSlotsDiffer), "the same --slots on all hosts"},
		{agentProblem(api.KindBadRequest), "other flags"},
		{agentProblem(api.KindNotFound), "a newer agent"},
		{agentProblem(api.KindNoRedis), "redis.url in the agent's settings"},
		{settingsError(0), "valid settings"},

		{settingsError(1), nothing},
		{lockinfo.GrantLost(lockclient.ErrLost), nothing},
		{lockclient.ErrNotReplicated, nothing},
		{redis(lockclient.CauseTimeout), nothing},
		{redis(lockclient.CauseNewPrimary), nothing},
		{redis(lockclient.CausePassword), nothing}, // the password is read again
		{redis(lockclient.CauseOther), nothing},
		{&locker.NoAgentError{Err: io.EOF}, nothing},
		{&api.UnreachableError{Err: io.EOF}, nothing},
		{agentProblem(api.KindRedis), nothing},
		{agentProblem(api.KindStopping), nothing},
		{agentProblem(api.KindNotJoined), nothing},
		{agentProblem(api.KindTooManyLeases), nothing},
		{agentProblem(api.KindTooManyStreams), nothing},
		{agentProblem(api.KindInternal), nothing},
		{agentProblem(api.KindUnauthorized), nothing}, // the token is read again
		{agentProblem(api.KindNotAllowed), nothing},
		{context.DeadlineExceeded, nothing},
		{errors.New("a reply that cannot be decoded"), nothing},
	} {
		err := candidateSpec().acquireError("demo", tt.err)
		checkCandidate(t, err, !staysCandidate(err), tt.needs)
	}
}

func TestFirstContactWithTheAgentEndsACandidateOnlyIfRetryingCannotHelp(t *testing.T) {
	for _, tt := range []struct {
		err   error
		needs string
	}{
		{settingsError(0), "valid settings"},
		{agentProblem(api.KindBadRequest), "other flags"},
		{agentProblem(api.KindNotFound), "a newer agent"},
		{agentProblem(api.KindUnauthorized), "a token"},
		{agentProblem(api.KindNotAllowed), "a permission"},

		{&api.UnreachableError{Err: io.EOF}, nothing},
		{agentProblem(api.KindStopping), nothing},
		{agentProblem(api.KindNotJoined), nothing},
		{agentProblem(api.KindInternal), nothing},
	} {
		synctest.Test(t, func(t *testing.T) {
			var stderr strings.Builder
			results := []error{tt.err, nil}
			_, err := awaitAgent(new(Signals), candidateNotes{out: &output.Printer{Stderr: &stderr}}, "is needed", func() (*int, error) {
				err := results[0]
				results = results[1:]
				return nil, err
			})
			checkCandidate(t, tt.err, err != nil, tt.needs)
			if err == nil && !strings.Contains(stderr.String(), "waiting for the agent") {
				t.Errorf("the retry after %q printed %q, want a note", tt.err, &stderr)
			}
		})
	}
}

func TestCommandEndsACandidateOnlyIfRetryingCannotHelp(t *testing.T) {
	spec := candidateSpec()
	start := func(path string, code int, cause error, startedBefore bool) error {
		commands := newCommandRunner(spec, ElectOptions{Restart: true}, nil)
		commands.everStarted.Store(startedBefore)
		err := &guard.StartError{Path: path, Code: code, Err: cause}
		if commands.isTransientStartError(err) {
			return transientStartError{spec.startError(err)}
		}
		return spec.startError(err)
	}
	for _, tt := range []struct {
		err   error
		needs string
	}{
		{start("/bin/sh", exit.NotFound, syscall.ENOENT, false), "another #! line"},
		{start("/bin/sh", exit.NotRunnable, syscall.ENOEXEC, false), "a program for this machine"},
		{spec.commandError(guard.Result{Code: 130, Foreground: true}, nil), "the user, who has typed ^C, to start it again"},

		{start("/bin/sh", exit.NotRunnable, syscall.ENOEXEC, true), nothing},
		{start("/missing", exit.NotFound, syscall.ENOENT, false), nothing},
		{start("/bin/sh", exit.NotRunnable, syscall.ETXTBSY, false), nothing},
		{start("/bin/sh", exit.NotRunnable, syscall.EAGAIN, false), nothing},
		{start("/bin/sh", exit.NotRunnable, syscall.ENOMEM, false), nothing},
		{start("/bin/sh", exit.NotRunnable, syscall.EMFILE, false), nothing},
		{start("/bin/sh", exit.NotRunnable, syscall.ENFILE, false), nothing},
		{start("/bin/sh", exit.LockLost, errors.New("the deadline passed"), false), nothing},
		{spec.startError(errors.New("the guard cannot be started")), nothing},
		{spec.commandError(guard.Result{Code: exit.NotFound}, nil), nothing},
		{spec.commandError(guard.Result{Code: exit.NotFound}, errors.New("the guard died")), nothing},
		{spec.commandError(guard.Result{Code: 143, Signal: syscall.SIGTERM}, nil), nothing},
		{exit.WithCode(exit.LockLost, lockclient.ErrLost), nothing},
	} {
		checkCandidate(t, tt.err, spec.resultOf(tt.err).EndsCandidate, tt.needs)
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
		converted := spec.acquireError("demo", tt.err)
		code, _ := exit.CodeOf(converted)
		if before, after := obstacleOf(tt.err), obstacleOf(converted); before != tt.want || after != tt.want || code != tt.wantCode {
			t.Errorf("%q: obstacle %d, then %d with status %d; want %d and %d", tt.err, before, after, code, tt.want, tt.wantCode)
		}
	}
}
