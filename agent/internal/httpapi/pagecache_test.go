package httpapi_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/web"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// Open pages share one listing of the locks, and slower listings are refreshed less often.
func TestPagesShareOneLockListing(t *testing.T) {
	for _, tt := range []struct {
		name       string
		took       time.Duration
		least, max int // listings per minute for five pages that poll every 2 s
	}{
		{"few keys", 500 * time.Microsecond, 25, 31},
		{"a million keys", 800 * time.Millisecond, 3, 5},
	} {
		t.Run(tt.name, func(t *testing.T) {
			testenv.Bubble(t, func(t *testing.T) {
				a := newFakeAgent()
				listings := 0
				a.lock = func(context.Context) (api.Locks, error) {
					listings++
					time.Sleep(tt.took)
					return api.Locks{Locks: []api.Lock{{Name: "l", TTLMS: 60000, ExpiresInMS: 60000, Holder: &api.LockHolder{Node: "b"}}}}, nil
				}
				e := startServer(t, a)
				began := time.Now()
				var pages sync.WaitGroup
				for range 5 {
					pages.Go(func() {
						for time.Since(began) < time.Minute {
							v := decode[web.View](t, e.get("/page.json"))
							if v.Locks.Problem != "" || len(v.Locks.Rows) != 1 {
								t.Errorf("locks on the status page = %+v, want 1 row and no error", v.Locks)
							}
							if old := strings.Contains(v.Locks.Total, "as of"); old && v.Locks.Rows[0].RemainingMS == "60000" {
								t.Errorf("cached listing = %+v, want the remaining time reduced by its age", v.Locks)
							}
							time.Sleep(2 * time.Second)
						}
					})
				}
				pages.Wait()
				if listings < tt.least || listings > tt.max {
					t.Errorf("the locks were listed %d times, want %d to %d", listings, tt.least, tt.max)
				}
			})
		})
	}
}

// A local lock event refreshes the page's locks immediately, and a Redis recovery shows within
// seconds.
func TestLockListingRefreshesOnEventOrRecovery(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		a := newFakeAgent()
		var down atomic.Bool
		a.lock = func(ctx context.Context) (api.Locks, error) {
			if down.Load() {
				<-ctx.Done()
				return api.Locks{}, ctx.Err()
			}
			a.mu.Lock()
			defer a.mu.Unlock()
			return a.locks, nil
		}
		e := startServer(t, a)
		look := func() web.Locks { return decode[web.View](t, e.get("/page.json")).Locks }
		if l := look(); !l.Empty {
			t.Errorf("initial locks = %+v, want none", l)
		}
		a.change(func(a *fakeAgent) { a.locks.Locks = []api.Lock{{Name: "l"}} })
		if l := look(); !l.Empty {
			t.Errorf("locks without an event = %+v, want the cached empty listing", l)
		}
		a.emit("lock_acquired", "a acquired lock l")
		if l := look(); len(l.Rows) != 1 {
			t.Errorf("locks after an event: %+v, want 1 row", l)
		}
		down.Store(true)
		time.Sleep(2 * time.Second)
		if l := look(); l.Problem == "" {
			t.Errorf("locks on the status page while Redis is down = %+v, want an error", l)
		}
		down.Store(false)
		time.Sleep(5 * time.Second) // lets the hung listing time out
		if l := look(); len(l.Rows) != 1 {
			t.Errorf("locks on the status page after Redis recovered = %+v, want 1 row", l)
		}
	})
}

// slowLocks makes each listing of a's locks take d, and returns a counter of the listings.
func slowLocks(a *fakeAgent, d time.Duration) *int {
	listings := new(int)
	a.lock = func(ctx context.Context) (api.Locks, error) {
		*listings++
		select {
		case <-time.After(d):
			return api.Locks{Locks: []api.Lock{{Name: "l"}}}, nil
		case <-ctx.Done():
			return api.Locks{}, ctx.Err()
		}
	}
	return listings
}

func TestSlowLockListingIsShownAndRarelyRepeated(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		a := newFakeAgent()
		listings := slowLocks(a, 1600*time.Millisecond) // as slow as a Redis with two million keys
		e := startServer(t, a)
		shown := false
		for began := time.Now(); time.Since(began) < time.Minute; time.Sleep(2 * time.Second) {
			shown = len(decode[web.View](t, e.get("/page.json")).Locks.Rows) == 1 || shown
		}
		if !shown || *listings > 5 {
			t.Errorf("the locks were listed %d times in a minute, shown on the page = %v; want at most 5 listings and the lock shown", *listings, shown)
		}
	})
}

func TestClosedPageDoesNotFailNextLockListing(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		a := newFakeAgent()
		slowLocks(a, 300*time.Millisecond)
		e := startServer(t, a)
		c, _ := e.dialRaw("GET /page.json HTTP/1.1\r\nHost: localhost\r\n\r\n")
		time.Sleep(100 * time.Millisecond)
		c.Close() // the user reloads the page
		synctest.Wait()
		if l := decode[web.View](t, e.get("/page.json")).Locks; l.Problem != "" {
			t.Errorf("the page reports %q with a healthy Redis, want no problem", l.Problem)
		}
	})
}

func TestPageSaysWhenLockListIsTruncated(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		a := newFakeAgent()
		for i := range 1000 {
			a.locks.Locks = append(a.locks.Locks, api.Lock{Name: fmt.Sprintf("l%04d", i)})
		}
		a.locks.Next = "l0999"
		e := startServer(t, a)
		if l := decode[web.View](t, e.get("/page.json")).Locks; l.Total != "the first 1000 locks" {
			t.Errorf("Locks.Total = %q, want the first 1000 locks", l.Total)
		}
	})
}

func TestInvalidPageQueriesAreRejected(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		e := startServer(t, newFakeAgent())
		for _, target := range []string{"/?member=a&lock=b", "/?span=0s", "/?sort=age", "/page.json?span=week"} {
			if got := e.get(target); got.code != 400 {
				t.Errorf("GET %s: status = %d, want 400", target, got.code)
			}
		}
	})
}

// Close waits for a background listing of locks, even if no page needs it any more.
func TestCloseWaitsForTheListOfLocks(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		a := newFakeAgent()
		var ended atomic.Bool
		a.lock = func(ctx context.Context) (api.Locks, error) {
			<-ctx.Done()
			time.Sleep(time.Second)
			ended.Store(true)
			return api.Locks{}, ctx.Err()
		}
		e := startServer(t, a)
		e.get("/page.json")
		if err := e.server.Close(t.Context()); err != nil || !ended.Load() {
			t.Errorf("Close = %v, listing finished = %v; want nil and true", err, ended.Load())
		}
	})
}
