package leases

import (
	"context"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
)

// refuse makes Redis send the error reply to every command for d.
func (w *restartFixture) refuse(reply string, d time.Duration) {
	w.redis.Mini().SetError(reply)
	time.AfterFunc(d, func() { w.redis.Mini().SetError("") })
}

func TestReleaseRetriesTransientRedisErrors(t *testing.T) {
	const brief = restartTime - 100*time.Millisecond
	for _, code := range []string{"READONLY", "MASTERDOWN", "BUSY", "CLUSTERDOWN", "TRYAGAIN", "NOREPLICAS"} {
		reply := code + " not now"
		runRestart(t, code+"/each brief refusal only delays the release", func(w *restartFixture) {
			for range 2 {
				w.refuse(reply, brief)
				w.want(w.release, "", brief, retryDelay)
				w.hold()
			}
		})
		runRestart(t, code+"/a lock that is missing afterwards was lost", func(w *restartFixture) {
			w.refuse(reply, brief)
			w.redis.Mini().Del("peer:{held}")
			w.want(w.release, api.KindLockLost, brief, retryDelay)
		})
		runRestart(t, code+"/a lock that is taken afterwards was lost", func(w *restartFixture) {
			w.refuse(reply, brief)
			_ = w.redis.Mini().Set("peer:{held}", "another holder")
			w.want(w.release, api.KindLockLost, brief, retryDelay)
		})
		runRestart(t, code+"/a long refusal fails the release after two seconds", func(w *restartFixture) {
			w.refuse(reply, time.Hour)
			w.want(w.release, api.KindRedis, restartTime, promptly)
		})
		runRestart(t, code+"/renewals, and releases later in the outage, fail promptly", func(w *restartFixture) {
			w.refuse(reply, time.Hour)
			w.want(w.renew, api.KindRedis, 0, promptly)
			time.Sleep(restartTime)
			w.want(w.release, api.KindRedis, 0, promptly)
		})
	}
}

// The clients wait 8 s for the response to a release.
func TestReleaseReportsHungRedisWithinSevenSeconds(t *testing.T) {
	runRestart(t, "stalled", func(w *restartFixture) {
		w.redis.Stall()
		w.want(w.release, api.KindRedis, 0, 7*time.Second)
	})
}

func TestAbandonedRenewalDoesNotExtendTheLock(t *testing.T) {
	runRestart(t, "hung up", func(w *restartFixture) {
		lease := w.table.live[w.held.Lease]
		want := lease.Deadline()
		ctx, hangUp := context.WithCancel(w.Context())
		time.AfterFunc(time.Second, hangUp)
		_, _ = w.table.renew(ctx, "held", api.LeaseRequest{Lease: w.held.Lease, Wait: true})
		time.Sleep(time.Second)
		if got := lease.Deadline(); !got.Equal(want) || lease.awaitsRenewal.Load() {
			w.Errorf("deadline = %v, renewal pending = %v; want %v and false", got, lease.awaitsRenewal.Load(), want)
		}
	})
}

func TestWaitingRenewalIsDueAfterAnEighth(t *testing.T) {
	const drift = time.Minute / 100 // which the deadline allows for
	const want = time.Minute / 8
	runRestart(t, "a lease of one minute", func(w *restartFixture) {
		lease := w.table.live[w.held.Lease]
		if got := w.table.renewalCheckDelay(lease.Deadline(), time.Minute); got < want-drift || got > want+drift {
			w.Errorf("a stream looks for the renewal after %v, want about %v", got, want)
		}
		began := time.Now()
		_, err := w.table.renew(w.Context(), "held", api.LeaseRequest{Lease: w.held.Lease, Wait: true})
		if took := time.Since(began); err != nil || took < want-2*drift || took > want {
			w.Errorf("the renewal = %v after %v, want nil shortly before %v", err, took, want)
		}
	})
}
