//go:build unix

package runner

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/retry"
)

const (
	// reportTimeout bounds one attempt to write a report. A report creates or updates the record of
	// one run of COMMAND (the user's program) in the run history in Redis.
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

var (
	reportBackoff = retry.Backoff{First: time.Second, Max: time.Minute}
	// flushTimeout bounds the wait for pending final reports when the process exits. It must be
	// shorter than closeTimeout, which bounds this wait together with the closing of the
	// connections. A report that was sent in time is stored even if the process exits before the
	// answer.
	flushTimeout = extendTimeoutInTests(200 * time.Millisecond)
)

// errNoHistory means that the history cannot be written, and that retrying will not help.
var errNoHistory = errors.New("no history is kept")

// A recorder writes the runs of COMMAND to the run history in Redis, in the background. Failures
// are silent: they must not stop a job, and under cron any output causes a mail.
type recorder struct {
	send                func(ctx context.Context, held Hold, r api.RunReport) error
	lastNumber          atomic.Uint64 // the sequence number of the latest run
	pendingFinalReports atomic.Int32  // final reports that are not written yet
	writes              atomic.Uint64 // successful writes
	closing             chan struct{}

	mu           sync.Mutex // ensures that no goroutine joins finalWriters once close waits for it
	closed       bool
	finalWriters sync.WaitGroup
}

func newRecorder(send func(context.Context, Hold, api.RunReport) error) *recorder {
	return &recorder{send: send, closing: make(chan struct{})}
}

// A recordedRun is one run of a COMMAND. end and submit never block, and do nothing on a nil
// receiver.
type recordedRun struct {
	recorder    *recorder
	held        Hold
	kind        string
	number      uint64
	began       time.Time
	ended       chan struct{}
	finalReport api.RunReport // set by end
}

// begin records that a run has begun. The caller calls end and then submit.
func (r *recorder) begin(held Hold, kind string) *recordedRun {
	run := &recordedRun{recorder: r, held: held, kind: kind, number: r.lastNumber.Add(1), began: time.Now(), ended: make(chan struct{})}
	go run.writeWhileRunning() // returns once the run has ended and no write is in flight
	return run
}

// end stores when and how the run has ended. It writes nothing to Redis; submit does.
func (run *recordedRun) end(report api.RunReport) {
	if run == nil {
		return
	}
	close(run.ended)
	run.finalReport = report
	run.finalReport.LastedMS = time.Since(run.began).Milliseconds()
}

// submit writes the final report in the background. Call it after releasing the lock, because the
// release would otherwise wait behind the report for the connection to Redis.
func (run *recordedRun) submit() {
	if run == nil {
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

func (run *recordedRun) write(report api.RunReport) error {
	ctx, cancel := context.WithTimeout(context.Background(), reportTimeout)
	defer cancel()
	report.Number = run.number
	report.Kind = run.kind
	report.AgeMS = time.Since(run.began).Milliseconds()
	err := run.recorder.send(ctx, run.held, report)
	if err == nil {
		run.recorder.writes.Add(1)
	}
	return err
}

// writeWhileRunning writes the record of the ongoing run, and refreshes it until the run ends.
func (run *recordedRun) writeWhileRunning() {
	for failures := 0; ; {
		pause := reportRefreshInterval
		if err := run.write(api.RunReport{}); err != nil && !errors.Is(err, errNoHistory) {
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
func (run *recordedRun) writeFinalReport() {
	giveUp := time.Now().Add(reportRetryWindow)
	for failures := 0; time.Now().Before(giveUp); failures++ {
		if err := run.write(run.finalReport); err == nil || errors.Is(err, errNoHistory) {
			return
		}
		select {
		case <-run.recorder.closing:
			_ = run.write(run.finalReport) // Redis may be back
			return
		case <-time.After(reportBackoff.Jittered(failures)):
		}
	}
}

// writeCount returns how many reports have been written. r may be nil.
func (r *recorder) writeCount() uint64 {
	if r == nil {
		return 0
	}
	return r.writes.Load()
}

// close makes a last attempt to write the pending final reports, and waits up to flushTimeout.
func (r *recorder) close() {
	r.mu.Lock()
	if !r.closed {
		r.closed = true
		close(r.closing)
	}
	r.mu.Unlock()
	runWithTimeout(flushTimeout, r.finalWriters.Wait)
}
