//go:build unix

package elect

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
	"github.com/peerhq/peer/cmd/peer/internal/locker"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/cmd/peer/internal/runner"
	"github.com/peerhq/peer/internal/app/lockinfo"
	"github.com/peerhq/peer/lockclient"
)

// In these tables, needs is what someone must change before a retry can succeed. A candidate must end
// with such an error, and with no other.
const nothing = ""

func candidateSpec() *runner.Spec {
	return &runner.Spec{Args: []string{"work"}, Out: &output.Printer{Name: "elect", Stderr: io.Discard}}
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
		err := candidateSpec().AcquireError("demo", tt.err)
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
			_, err := awaitAgent(new(runner.Signals), candidateNotes{out: &output.Printer{Stderr: &stderr}}, "is needed", func() (*int, error) {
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

func TestFailedStartIsTransientUnlessCommandsFileIsAtFault(t *testing.T) {
	for _, tt := range []struct {
		path          string
		cause         syscall.Errno
		startedBefore bool
		needs         string
	}{
		{"/bin/sh", syscall.ENOENT, false, "another #! line"},
		{"/bin/sh", syscall.ENOEXEC, false, "a program for this machine"},

		{"/bin/sh", syscall.ENOEXEC, true, nothing},
		{"/missing", syscall.ENOENT, false, nothing},
		{"/bin/sh", syscall.ETXTBSY, false, nothing},
		{"/bin/sh", syscall.EAGAIN, false, nothing},
		{"/bin/sh", syscall.ENOMEM, false, nothing},
		{"/bin/sh", syscall.EMFILE, false, nothing},
		{"/bin/sh", syscall.ENFILE, false, nothing},
	} {
		commands := newCommandRunner(candidateSpec(), Options{Restart: true}, nil)
		commands.everStarted.Store(tt.startedBefore)
		err := &runner.StartError{Path: tt.path, Code: exit.NotRunnable, Err: tt.cause}
		checkCandidate(t, err, !commands.isTransientStartError(err), tt.needs)
	}
}
