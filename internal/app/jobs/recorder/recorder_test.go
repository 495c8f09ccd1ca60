package recorder

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/agent/api"
)

// A run loses its lock while Redis is down. Its report is written when Redis returns, with the
// original times.
func TestRunReportIsWrittenWhenRedisReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		back := time.Now().Add(time.Minute)
		var mu sync.Mutex
		var written []api.RunReport
		r := New()
		write := func(_ context.Context, report api.RunReport) error {
			if time.Now().Before(back) {
				return errors.New("no answer")
			}
			mu.Lock()
			defer mu.Unlock()
			written = append(written, report)
			return nil
		}
		run := r.Begin("leader", write)
		time.Sleep(10 * time.Second)
		run.End(api.RunReport{Outcome: api.RunLost})
		run.Submit()
		time.Sleep(reportRetryWindow)
		r.Close(time.Second)
		if len(written) != 1 || written[0].Outcome != api.RunLost || written[0].LastedMS != 10_000 || written[0].AgeMS < 60_000 {
			t.Errorf("written reports = %+v, want one lost run that lasted 10s and is at least a minute old", written)
		}
	})
}

func TestHangingRedisDelaysOnlyClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const flushTimeout = 200 * time.Millisecond
		r := New()
		write := func(ctx context.Context, _ api.RunReport) error {
			<-ctx.Done()
			return ctx.Err()
		}
		began := time.Now()
		run := r.Begin("job", write)
		run.End(api.RunReport{Outcome: api.RunExited})
		run.Submit()
		if took := time.Since(began); took != 0 {
			t.Errorf("Begin, End and Submit took %v, want no delay", took)
		}
		r.Close(flushTimeout)
		if took := time.Since(began); took > flushTimeout {
			t.Errorf("Close took %v, want at most %v", took, flushTimeout)
		}
		time.Sleep(3 * reportTimeout) // lets the last attempts time out
	})
}
