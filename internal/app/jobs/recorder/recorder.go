// Package recorder writes runs to the history in Redis, in the background. A run is one execution
// of work under a lock. Failures are silent: they must not stop the work, and under cron any output
// causes a mail.
package recorder

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/jobs"
	"github.com/peerhq/peer/internal/app/jobs/schedule"
	"github.com/peerhq/peer/internal/base/retry"
	"github.com/peerhq/peer/internal/ledger"
	"github.com/peerhq/peer/lockclient"
)

const (
	// reportTimeout bounds one attempt to write a report. A report creates or updates the record of
	// one run.
	reportTimeout = 5 * time.Second
	// reportRetryWindow is how long the final report of a run is retried. A run that has lost its
	// lock usually ends during an outage of Redis, so its first attempt fails.
	reportRetryWindow = 10 * time.Minute
	// reportRefreshInterval is how often an ongoing run is written again, so that its record does
	// not expire.
	reportRefreshInterval = time.Hour
	// maxPendingFinalReports bounds the final reports that wait for Redis: two for each shard of an
	// election with the maximum number of shards. Further reports are dropped.
	maxPendingFinalReports = 2 * api.MaxShards
)

var reportBackoff = retry.Backoff{First: time.Second, Max: time.Minute}

// ErrNoHistory means that the history cannot be written, and that retrying will not help.
var ErrNoHistory = errors.New("no history is kept")

// A Writer makes one attempt to store a report of one run.
type Writer func(context.Context, api.RunReport) error

// ToRedis returns a Writer for the runs under one grant of the lock name. An empty node stands for
// that of the client.
func ToRedis(client *lockclient.Client, name, node string, fence uint64) Writer {
	return func(ctx context.Context, r api.RunReport) error {
		report := jobs.RunReport(name, fence, r)
		report.Node = node
		err := jobs.Ledger(client).RecordRun(ctx, report)
		if errors.Is(err, lockclient.ErrClosed) {
			return ErrNoHistory
		}
		return err
	}
}

// Expecting returns a Writer that adds expect to each report.
func (write Writer) Expecting(expect schedule.Expectation) Writer {
	return func(ctx context.Context, r api.RunReport) error {
		r.ExpectMS = expect.Expect.Milliseconds()
		r.Schedule = expect.Schedule
		return write(ctx, r)
	}
}

// InRole returns a Writer that adds role to each report.
func (write Writer) InRole(role api.Role) Writer {
	return func(ctx context.Context, r api.RunReport) error {
		r.Role = role
		return write(ctx, r)
	}
}

// A Recorder numbers the runs of one process, and retries their reports.
type Recorder struct {
	lastNumber          atomic.Uint64 // the sequence number of the latest run
	pendingFinalReports atomic.Int32  // final reports that are not written yet
	writes              atomic.Uint64 // successful writes
	closing             chan struct{}

	mu           sync.Mutex // ensures that no goroutine joins finalWriters once Close waits for it
	closed       bool
	finalWriters sync.WaitGroup
}

// New returns a Recorder without runs.
func New() *Recorder { return &Recorder{closing: make(chan struct{})} }

// A Run is one run that is being recorded. End and Submit never block, and do nothing on a nil
// receiver.
type Run struct {
	recorder    *Recorder
	send        Writer
	kind        string
	number      uint64
	began       time.Time
	ended       chan struct{}
	finalReport api.RunReport // set by End
	flushed     bool          // Flush has left nothing for Submit to do
}

// Begin records that a run has begun. The caller calls End and then Submit.
func (r *Recorder) Begin(kind ledger.RunKind, send Writer) *Run {
	run := &Run{recorder: r, send: send, kind: string(kind), number: r.lastNumber.Add(1), began: time.Now(), ended: make(chan struct{})}
	go run.writeWhileRunning() // returns once the run has ended and no write is in flight
	return run
}

// NextNumber returns the number that Begin gives to the next run.
func (r *Recorder) NextNumber() uint64 { return r.lastNumber.Load() + 1 }

// End stores when and how the run has ended. It writes nothing to Redis; Submit does.
func (run *Run) End(report api.RunReport) {
	if run == nil {
		return
	}
	close(run.ended)
	run.finalReport = report
	run.finalReport.LastedMS = time.Since(run.began).Milliseconds()
}

// Submit writes the final report in the background. Call it after releasing the lock, because the
// release would otherwise wait behind the report for the connection to Redis.
func (run *Run) Submit() {
	if run == nil || run.flushed {
		return
	}
	r := run.recorder
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed || r.pendingFinalReports.Load() >= maxPendingFinalReports {
		return
	}
	r.pendingFinalReports.Add(1)
	r.finalWriters.Go(func() {
		defer r.pendingFinalReports.Add(-1)
		run.writeFinalReport()
	})
}

// Flush makes one attempt to write the final report, and waits for the result. It returns false if
// the report still has to be written. Call it between End and Submit. run may be nil.
func (run *Run) Flush(ctx context.Context) bool {
	if run == nil || run.flushed {
		return true
	}
	err := run.write(ctx, run.finalReport)
	run.flushed = err == nil || errors.Is(err, ErrNoHistory)
	return run.flushed
}

func (run *Run) write(ctx context.Context, report api.RunReport) error {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	report.Number = run.number
	report.Kind = run.kind
	report.AgeMS = time.Since(run.began).Milliseconds()
	err := run.send(ctx, report)
	if err == nil {
		run.recorder.writes.Add(1)
	}
	return err
}

// writeWhileRunning writes the record of the ongoing run, and refreshes it until the run ends.
func (run *Run) writeWhileRunning() {
	for failures := 0; ; {
		pause := reportRefreshInterval
		if err := run.write(context.Background(), api.RunReport{}); err != nil && !errors.Is(err, ErrNoHistory) {
			pause = reportBackoff.Jittered(failures)
			failures++
		}
		select {
		case <-run.ended:
			return
		case <-time.After(pause):
		}
	}
}

// writeFinalReport writes the final report, with retries for reportRetryWindow.
func (run *Run) writeFinalReport() {
	giveUp := time.Now().Add(reportRetryWindow)
	for failures := 0; time.Now().Before(giveUp); failures++ {
		if err := run.write(context.Background(), run.finalReport); err == nil || errors.Is(err, ErrNoHistory) {
			return
		}
		select {
		case <-run.recorder.closing:
			_ = run.write(context.Background(), run.finalReport) // Redis may be back
			return
		case <-time.After(reportBackoff.Jittered(failures)):
		}
	}
}

// Writes returns how many reports have been written.
func (r *Recorder) Writes() uint64 { return r.writes.Load() }

// Close makes a last attempt to write the pending final reports, and waits at most for timeout.
func (r *Recorder) Close(timeout time.Duration) {
	r.mu.Lock()
	if !r.closed {
		r.closed = true
		close(r.closing)
	}
	r.mu.Unlock()
	retry.WaitAtMost(timeout, r.finalWriters.Wait)
}
