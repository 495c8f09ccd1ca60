//go:build linux

package commandtest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/locate"
	"github.com/peerhq/peer/cmd/peer/internal/locker"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/cmd/peer/internal/runner"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
)

// One process runs several jobs. Cancelling a job's context stops only that job, with TERM, and
// releases its lock.
func TestCancellingAJobsContextStopsOnlyThatJob(t *testing.T) {
	t.Parallel()
	r := testredis.StartAny(t)
	client := lockClient(t, r)
	for way, host := range map[string]*locate.Locator{
		"redis": {ConfigFile: os.DevNull, Flags: map[string][]string{"redis": {"redis://" + r.Addr()}}},
		"agent": {Addr: "unix://" + startLockAgent(t, r)},
	} {
		errYield := errors.New("yield")
		var stops []func()
		for i := range 2 {
			name := fmt.Sprint(way, i)
			file := filepath.Join(t.TempDir(), "state")
			j := shellJob(name, fmt.Sprintf(`trap 'echo term >%[1]s; exit' TERM; echo runs >%[1]s; while :; do sleep 0.05; done 2>/dev/null`, file))
			j.WaitForever = true
			j.Grace = 5 * time.Second
			host.Out = j.Out
			ctx, cancel := context.WithCancelCause(t.Context())
			defer cancel(nil)
			locks, err := locker.Open(ctx, host, j.Request, nil)
			if err != nil {
				t.Fatal(err)
			}
			defer locks.Close()
			attempt := runner.NewAttempt(j, locks, runner.AttemptOptions{})
			defer attempt.Close()
			held, err := attempt.Acquire(ctx, nil)
			if err != nil {
				t.Fatal(err)
			}
			ended := make(chan error, 1)
			go func() { ended <- attempt.Run(ctx, held, runner.Control{}) }()
			testenv.Eventually(t, name+" runs", fileEquals(t, file, "runs\n"))
			stops = append(stops, func() {
				if len(ended) > 0 || inspect(t, client, name).Holder == nil {
					t.Errorf("job %s exited before its context was cancelled", name)
				}
				cancel(errYield)
				if err := <-ended; !errors.Is(err, errYield) || !fileEquals(t, file, "term\n")() {
					t.Errorf("cancelled job %s returned %v, want the context's cause, and SIGTERM delivered to its command", name, err)
				}
				for end := time.Now().Add(j.TTL / 2); inspect(t, client, name).Holder != nil; time.Sleep(5 * time.Millisecond) {
					if time.Now().After(end) {
						t.Fatalf("the lock of job %s was not released", name)
					}
				}
			})
		}
		for _, stop := range stops {
			stop()
		}
	}
}

func shellJob(name, script string) *runner.Spec {
	return &runner.Spec{
		Name: name, TTL: lockclient.DefaultTTL,
		Grace: 100 * time.Millisecond, Path: "/bin/sh", Args: []string{"sh", "-c", script},
		Environ: os.Environ(), Out: &output.Printer{Stderr: io.Discard},
	}
}
