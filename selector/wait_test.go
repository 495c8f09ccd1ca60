package selector_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/selector"
)

func TestNextWaitBlocksUntilAPeerIsAvailableOrContextEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := ofStrings("me")
		w := s.Where("even", even)
		type answer struct {
			peer string
			err  error
			at   time.Duration
		}
		answers := make(chan answer, 3)
		start := time.Now()
		ask := func(s *selector.Selector[string], ctx context.Context) {
			p, err := s.NextWait(ctx)
			answers <- answer{p, err, time.Since(start)}
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		go ask(s, ctx)
		go ask(w, ctx)
		time.Sleep(10 * time.Second)
		s.Set([]string{"p1"})
		if a := <-answers; a != (answer{"p1", nil, 10 * time.Second}) {
			t.Errorf("NextWait() = %+v, want p1 after 10s", a)
		}
		time.Sleep(10 * time.Second)
		s.Set([]string{"p1", "p2"})
		if a := <-answers; a != (answer{"p2", nil, 20 * time.Second}) {
			t.Errorf("NextWait() on the view = %+v, want p2 after 20s", a)
		}

		s.Set([]string{"p1"})
		go ask(w, ctx)
		a := <-answers
		if a.at != time.Minute || !errors.Is(a.err, selector.ErrNoMatch) || !errors.Is(a.err, context.DeadlineExceeded) {
			t.Errorf("NextWait() = %+v, want ErrNoMatch and DeadlineExceeded after 1m", a)
		}
		if p, err := s.NextWait(ctx); p != "p1" || err != nil {
			t.Errorf("NextWait(expired context) = %q, %v, want the available peer p1", p, err)
		}
	})
}
