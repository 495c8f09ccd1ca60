package api_test

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/agent/api"
)

// A leaseServer grants every request for the lock "demo", with a TTL of 15 s. It also confirms
// announcements of the service "web".
type leaseServer struct {
	down     atomic.Bool // refuse connections while true
	hung     atomic.Bool
	lost     atomic.Bool
	renewals atomic.Int32
	onGrant  func()
	releases chan api.LeaseRequest
}

func (s *leaseServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	began := time.Now()
	var body api.LeaseRequest
	raw, _ := io.ReadAll(r.Body)
	_ = json.Unmarshal(raw, &body)
	w.Header().Set("Connection", "close")
	switch {
	case s.hung.Load():
		<-r.Context().Done()
	case s.lost.Load():
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(http.StatusConflict)
		_ = json.NewEncoder(w).Encode(api.KindLockLost.Problem("released by force", ""))
		return
	case r.URL.Path == "/v1/services/web/hold":
		_, _ = io.WriteString(w, `{"type":"registered"}`)
		return
	case r.Method == http.MethodDelete:
		s.releases <- body
	case body.Wait:
		time.Sleep(5 * time.Second)
		s.renewals.Add(1)
	case body.Lease == "" && s.onGrant != nil:
		s.onGrant()
	}
	_ = json.NewEncoder(w).Encode(api.Lease{
		Name: "demo", Lease: "secret", Fence: 7, Resumable: true,
		TTLMS: 15000, ExpiresInMS: 15000, ElapsedMS: time.Since(began).Milliseconds(),
	})
}

func (s *leaseServer) wantUnusedRelease(t *testing.T) {
	t.Helper()
	if len(s.releases) != 1 {
		t.Fatalf("the agent received %d release requests, want 1", len(s.releases))
	}
	release := <-s.releases
	if release.AtLeastMS == nil || *release.AtLeastMS != 0 {
		t.Error("the release request does not set at_least_ms to 0, want 0 so that the unused lock is freed immediately")
	}
}

type pipeListener chan net.Conn

func (l pipeListener) Addr() net.Addr { return &net.UnixAddr{} }

func (l pipeListener) Close() error {
	close(l)
	return nil
}

func (l pipeListener) Accept() (net.Conn, error) {
	conn, open := <-l
	if !open {
		return nil, net.ErrClosed
	}
	return conn, nil
}

// withLeaseServer runs test in virtual time.
func withLeaseServer(t *testing.T, test func(*testing.T, *leaseServer, *api.Client)) {
	withLeaseServerAt(t, "127.0.0.1:1", test)
}

func withLeaseServerAt(t *testing.T, addr string, test func(*testing.T, *leaseServer, *api.Client)) {
	synctest.Test(t, func(t *testing.T) {
		s := &leaseServer{releases: make(chan api.LeaseRequest, 10)}
		listener := make(pipeListener)
		server := &http.Server{Handler: s}
		go func() { _ = server.Serve(listener) }()
		defer server.Close()
		defer time.Sleep(time.Minute) // lets the handlers return
		c, err := api.NewClient(addr, api.WithDialer(func(context.Context, string, string) (net.Conn, error) {
			if s.down.Load() {
				return nil, syscall.ECONNREFUSED
			}
			near, far := net.Pipe()
			listener <- far
			return near, nil
		}))
		if err != nil {
			t.Fatal(err)
		}
		test(t, s, c)
	})
}

func doNothing(context.Context, uint64) error { return nil }

func mustNotRun(context.Context, uint64) error { return errors.New("the function ran") }

func isLockLost(err error) bool {
	p, ok := errors.AsType[*api.Problem](err)
	return ok && p.Kind() == api.KindLockLost
}

func TestDoKeepsRenewingAfterCancelUntilJobReturns(t *testing.T) {
	withLeaseServer(t, func(t *testing.T, s *leaseServer, c *api.Client) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		err := c.Do(ctx, "demo", api.LockOptions{}, func(ctx context.Context, fence uint64) error {
			cancel()
			time.Sleep(time.Minute)
			if fence != 7 || s.renewals.Load() != 11 || len(s.releases) != 0 {
				t.Errorf("a minute after Do was cancelled: fencing token %d, %d renewals, %d releases; want token 7, 11 renewals and no release", fence, s.renewals.Load(), len(s.releases))
			}
			return ctx.Err()
		})
		if !errors.Is(err, context.Canceled) || isLockLost(err) || len(s.releases) != 1 {
			t.Errorf("Do = %v with %d releases, want context.Canceled and 1 release", err, len(s.releases))
		}
	})
}

func TestDoCancelsJobAndReturnsErrorWhenLockIsLost(t *testing.T) {
	for _, tc := range []struct {
		reason string
		fault  func(*leaseServer)
		after  time.Duration
	}{
		{"does not respond", func(s *leaseServer) { s.hung.Store(true) }, 13500 * time.Millisecond},
		{"the agent is down", func(s *leaseServer) { s.down.Store(true) }, 13500 * time.Millisecond},
		{"released by force", func(s *leaseServer) { s.lost.Store(true) }, 25 * time.Millisecond},
	} {
		withLeaseServer(t, func(t *testing.T, s *leaseServer, c *api.Client) {
			began := time.Now()
			err := c.Do(t.Context(), "demo", api.LockOptions{}, func(ctx context.Context, _ uint64) error {
				tc.fault(s)
				<-ctx.Done()
				if time.Since(began) != tc.after || !isLockLost(context.Cause(ctx)) {
					t.Errorf("the job's context ended with %v after %v, want a lock-lost error after %v", context.Cause(ctx), time.Since(began), tc.after)
				}
				return nil
			})
			if !isLockLost(err) || !strings.Contains(err.Error(), tc.reason) {
				t.Errorf("Do = %v, want a lock-lost error containing %q", err, tc.reason)
			}
		})
	}
}

func TestDoReportsALockLossDiscoveredOnRelease(t *testing.T) {
	withLeaseServer(t, func(t *testing.T, s *leaseServer, c *api.Client) {
		err := c.Do(t.Context(), "demo", api.LockOptions{}, func(context.Context, uint64) error {
			s.lost.Store(true)
			return io.ErrShortWrite
		})
		if !isLockLost(err) || !errors.Is(err, io.ErrShortWrite) {
			t.Errorf("Do = %v, want both the lock loss and the job's error", err)
		}
	})
}

func TestDoSucceedsIfOnlyTheReleaseFails(t *testing.T) {
	for name, job := range map[string]func(*leaseServer){
		"the agent stays down": func(s *leaseServer) { s.down.Store(true) },
		"the lease expires before the agent is back": func(s *leaseServer) {
			s.down.Store(true)
			s.lost.Store(true)
			time.AfterFunc(16*time.Second, func() { s.down.Store(false) })
			time.Sleep(13 * time.Second)
		},
	} {
		withLeaseServer(t, func(t *testing.T, s *leaseServer, c *api.Client) {
			err := c.Do(t.Context(), "demo", api.LockOptions{}, func(context.Context, uint64) error {
				job(s)
				return nil
			})
			if err != nil {
				t.Errorf("%s: Do = %v, want nil, because the job has finished under its lock", name, err)
			}
		})
	}
}

func TestDoReleasesLockIfJobPanicsDuringAgentRestart(t *testing.T) {
	withLeaseServer(t, func(t *testing.T, s *leaseServer, c *api.Client) {
		defer func() {
			got := recover()
			if got != "bug" || len(s.releases) != 1 {
				t.Errorf("recovered %v after %d releases, want the job's panic and 1 release", got, len(s.releases))
			}
		}()
		_ = c.Do(t.Context(), "demo", api.LockOptions{}, func(context.Context, uint64) error {
			s.down.Store(true)
			time.AfterFunc(3*time.Second, func() { s.down.Store(false) })
			panic("bug")
		})
	})
}

func TestDoWaitsForAgentRestartButNotForOutage(t *testing.T) {
	withLeaseServer(t, func(t *testing.T, s *leaseServer, c *api.Client) {
		want := func(situation string, wantErr error, after time.Duration) {
			began := time.Now()
			err := c.Do(t.Context(), "demo", api.LockOptions{}, doNothing)
			if !errors.Is(err, wantErr) || time.Since(began) != after {
				t.Errorf("%s: Do = %v after %v, want %v after %v", situation, err, time.Since(began), wantErr, after)
			}
		}
		s.down.Store(true)
		want("never reached", syscall.ECONNREFUSED, 0)
		s.down.Store(false)
		want("running", nil, 0)
		s.down.Store(true)
		time.AfterFunc(2950*time.Millisecond, func() { s.down.Store(false) })
		want("restarting", nil, 3*time.Second)
		s.down.Store(true)
		want("just stopped", syscall.ECONNREFUSED, 5*time.Second)
		want("down for long", syscall.ECONNREFUSED, 0)
	})
}

func TestDoSkipsJobIfLockIsGrantedTooLate(t *testing.T) {
	withLeaseServer(t, func(t *testing.T, s *leaseServer, c *api.Client) {
		s.onGrant = func() { time.Sleep(2 * time.Second) }
		err := c.Do(t.Context(), "demo", api.LockOptions{Wait: -1, AtLeast: time.Second}, mustNotRun)
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("Do = %v, want os.ErrDeadlineExceeded", err)
		}
		s.wantUnusedRelease(t)
	})
}

func TestDoReleasesALockGrantedDuringCancellation(t *testing.T) {
	withLeaseServer(t, func(t *testing.T, s *leaseServer, c *api.Client) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		s.onGrant = func() {
			cancel()
			time.Sleep(time.Millisecond)
		}
		err := c.Do(ctx, "demo", api.LockOptions{AtLeast: time.Hour}, mustNotRun)
		if !errors.Is(err, context.Canceled) {
			t.Errorf("Do = %v, want context.Canceled", err)
		}
		s.wantUnusedRelease(t)
	})
}

func TestAcquireReleasesALockGrantedDuringCancellation(t *testing.T) {
	withLeaseServer(t, func(t *testing.T, s *leaseServer, c *api.Client) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		s.onGrant = func() {
			cancel()
			time.Sleep(time.Millisecond)
		}
		if _, err := c.Acquire(ctx, "demo", api.LockOptions{AtLeast: time.Hour}); !errors.Is(err, context.Canceled) {
			t.Errorf("Acquire = %v, want context.Canceled", err)
		}
		s.wantUnusedRelease(t)
	})
}

// Cancelling Do half-closes its connection, so that connection must not be shared with other calls.
func TestDoUsesOwnConnectionSoCancellationCannotBreakOtherCalls(t *testing.T) {
	s := &leaseServer{releases: make(chan api.LeaseRequest, 1)}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var shared atomic.Value
	c := clientOfHandler(t, func(w http.ResponseWriter, r *http.Request) {
		switch r.Method {
		case http.MethodGet:
			shared.Store(r.RemoteAddr)
			return
		case http.MethodPost:
			if r.RemoteAddr == shared.Load() {
				t.Error("Do used the shared connection, want a dedicated connection")
			}
			_, _ = io.Copy(io.Discard, r.Body)
			cancel()
			<-r.Context().Done()
		}
		s.ServeHTTP(w, r)
	})
	_, err := c.Raw(ctx, http.MethodGet, "/v1/status", nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	err = c.Do(ctx, "demo", api.LockOptions{}, mustNotRun)
	if !errors.Is(err, context.Canceled) {
		t.Errorf("Do = %v, want context.Canceled", err)
	}
}

func TestDoReturnsJobErrorUnwrapped(t *testing.T) {
	withLeaseServer(t, func(t *testing.T, _ *leaseServer, c *api.Client) {
		err := c.Do(t.Context(), "demo", api.LockOptions{}, func(context.Context, uint64) error { return io.EOF })
		if err != io.EOF {
			t.Errorf("Do = %#v, want the job's io.EOF unwrapped", err)
		}
	})
}
