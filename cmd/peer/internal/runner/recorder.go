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
	// reportTimeout bounds one attempt to write a report.
	reportTimeout = 5 * time.Second
	// reportRetryWindow is how long the end of a run is tried again. A lost lock is known just when Redis
	// does not answer.
	reportRetryWindow = 10 * time.Minute
	// reportRefreshInterval is how often a run that goes on is written again, so that it does not expire.
	reportRefreshInterval = time.Hour
	// maxPendingEnds bounds the ends that wait for Redis: two for each shard of the largest election.
	maxPendingEnds = 2 * api.MaxShards
)

var (
	reportBackoff = retry.Backoff{First: time.Second, Max: time.Minute}
	// flushTimeout bounds the wait for unwritten ends when the process exits. It is part of
	// closeTimeout. Redis also carries out a write whose answer comes too late.
	flushTimeout = exitTimeout(200 * time.Millisecond)
)

// errNoHistory means that trying again is of no use.
var errNoHistory = errors.New("no history is kept")

// A recorder writes runs to the history in the background. It tells nobody of a failure: the
// history must neither stop a job nor make cron send a mail.
type recorder struct {
	send        func(ctx context.Context, held Hold, r api.RunReport) error
	lastNumber  atomic.Uint64
	pendingEnds atomic.Int32 // ends
	writes      atomic.Uint64
	closing     chan struct{}

	mu         sync.Mutex // orders additions to ends before the wait for them
	closed     bool
	endWriters sync.WaitGroup
}

func newRecorder(send func(context.Context, Hold, api.RunReport) error) *recorder {
	return &recorder{send: send, closing: make(chan struct{})}
}

// A recordedRun is one run of a COMMAND. None of its methods blocks, and those of nil do nothing.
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
	go run.writeWhileRunning() // ends with the run, or its last attempt
	return run
}

// end notes when and how the run has ended.
func (run *recordedRun) end(report api.RunReport) {
	if run == nil {
		return
	}
	close(run.ended)
	run.finalReport = report
	run.finalReport.LastedMS = time.Since(run.began).Milliseconds()
}

// submit has the end written. It follows the release of the lock, which would otherwise wait behind
// it for the connection to Redis.
func (run *recordedRun) submit() {
	if run == nil {
		return
	}
	r := run.recorder
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed || r.pendingEnds.Load() >= maxPendingEnds {
		return
	}
	r.pendingEnds.Add(1)
	r.endWriters.Go(func() {
		defer r.pendingEnds.Add(-1)
		run.writeEnd()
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

func (run *recordedRun) writeEnd() {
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

// written returns how many reports have been written. r may be nil.
func (r *recorder) written() uint64 {
	if r == nil {
		return 0
	}
	return r.writes.Load()
}

// close gives the unwritten ends a last chance.
func (r *recorder) close() {
	r.mu.Lock()
	if !r.closed {
		r.closed = true
		close(r.closing)
	}
	r.mu.Unlock()
	runWithTimeout(flushTimeout, r.endWriters.Wait)
}
