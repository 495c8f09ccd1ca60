package lockclient

import (
	"context"
	"errors"
	"time"

	"github.com/peerhq/peer/lockclient/internal/backend"
	"github.com/peerhq/peer/lockclient/internal/script"
	"github.com/peerhq/peer/lockclient/internal/task"
)

// A store runs scripts in the backend, and returns errors in the form of this package.
type store struct {
	*backend.Backend
	lifetime context.Context // ends when Close begins
	cancel   context.CancelFunc
	tasks    task.Group // that Close gives time to finish
}

// run runs call, until grace has passed since ctx was done.
func (s *store) run(ctx context.Context, call script.Call, grace time.Duration) backend.Result {
	r := s.Do(ctx, backend.Command(call), grace)
	r.Err = unavailable(r.Err, call.Key)
	return r
}

// outcomeErr returns the error in the result of a release or renewal: nil, ErrExpired if nobody holds
// the lock, ErrStolen, or why there is no answer.
func outcomeErr(r backend.Result) error {
	if r.Err != nil {
		return unavailable(r.Err, "")
	}
	switch o, err := script.DecodeOutcome(r.Value); {
	case err != nil:
		return err
	case o == script.Gone:
		return ErrExpired
	case o == script.Stolen:
		return ErrStolen
	}
	return nil
}

// notHeld reports whether Redis has said that a hold no longer exists.
func notHeld(outcome error) bool {
	return errors.Is(outcome, ErrExpired) || errors.Is(outcome, ErrStolen)
}

const (
	// maxHang is for how long a Redis that hangs may still carry out what it has received.
	maxHang = time.Minute
	// quickWithdrawals is after how many attempts withdraw slows down: an outage may leave
	// thousands of locks to withdraw.
	quickWithdrawals = 100
)

// withdraw removes r from the queue and releases what it may have been granted, but not before
// atLeast after the grant. It works in the background, and tries again until what Redis carries out
// within hungFor has expired.
func (s *store) withdraw(r *script.Request, atLeast time.Duration) {
	s.tasks.Go(func() {
		ctx, cancel := context.WithTimeout(context.Background(), maxHang+r.TTL)
		defer cancel()
		// It must succeed twice: a call that was lost with its connection may arrive in between.
		for attempt, successesNeeded := 0, 2; ; attempt++ {
			err := s.run(ctx, r.Leave("", atLeast), 0).Err
			if err == nil {
				successesNeeded--
			}
			failures := attempt
			if attempt >= quickWithdrawals {
				failures = backend.Slowly
			}
			if successesNeeded == 0 || isFinal(err) || !s.backoff(ctx, failures) {
				return
			}
		}
	})
}

// backoff waits before the next attempt, longer after more failures, or until a failover. It reports
// false if there should be none because ctx is done or the client closes.
func (s *store) backoff(ctx context.Context, failures int) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.lifetime, cancel)()
	return s.Pause(ctx, failures) && s.lifetime.Err() == nil
}
