package balance

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/peerhq/peer/agent/api"
)

// probeTimeout is how long an instance on a failed member has to show that it lives. It
// allows for one lost SYN, which is sent again after a second.
const probeTimeout = 2 * time.Second

// inFlight tracks the tries in progress, to cancel them if their host is down. A failed member
// does not prove that, because only its agent may have crashed. So the instance is probed
// first.
type inFlight struct {
	failed  atomic.Pointer[map[string]bool] // members that are suspect or have failed
	changed chan struct{}                   // signals that failed is not empty

	mu    sync.Mutex
	tries map[*activeTry]struct{}
}

// An activeTry is a try from its start to the end of the response body.
type activeTry struct {
	peer   *Peer
	base   http.RoundTripper
	url    *url.URL // the URL as the caller gave it
	cancel context.CancelCauseFunc
}

func newInFlight() *inFlight {
	return &inFlight{changed: make(chan struct{}, 1), tries: map[*activeTry]struct{}{}}
}

// add tracks f until its context ctx is done. The returned function removes and cancels f.
func (in *inFlight) add(ctx context.Context, f *activeTry) (end func()) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.tries[f] = struct{}{}
	remove := func() {
		in.mu.Lock()
		defer in.mu.Unlock()
		delete(in.tries, f)
	}
	stop := context.AfterFunc(ctx, remove) // for a caller that cancels but never closes the body
	return func() {
		stop()
		remove()
		f.cancel(nil)
	}
}

// update records which of instances are on members that do not answer.
func (in *inFlight) update(instances []api.ServiceInstance) {
	failed := map[string]bool{}
	for _, i := range instances {
		if i.State == api.StateSuspect || i.State == api.StateFailed {
			failed[i.Node] = true
		}
	}
	in.failed.Store(&failed)
	if len(failed) > 0 {
		select {
		case in.changed <- struct{}{}:
		default:
		}
	}
}

// run probes the instances on failed members that have tries under way, until ctx is done.
func (in *inFlight) run(ctx context.Context) {
	var recheck <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-in.changed:
		case <-recheck:
		}
		failed := *in.failed.Load()
		recheck = nil
		if len(failed) > 0 {
			recheck = time.After(probeTimeout)
		}
		byAddr := map[string][]*activeTry{}
		in.mu.Lock()
		for f := range in.tries {
			if failed[f.peer.Name] {
				byAddr[f.peer.HostPort()] = append(byAddr[f.peer.HostPort()], f)
			}
		}
		in.mu.Unlock()
		var probes sync.WaitGroup
		for _, tries := range byAddr {
			probes.Go(func() {
				if tries[0].hostDown(ctx) {
					for _, f := range tries {
						f.cancel(errHostDown)
					}
				}
			})
		}
		probes.Wait()
	}
}

// hostDown probes the peer of f with "OPTIONS *", a request without effect, through the same
// transport. Any answer is a sign of life. So is a connection that a busy instance accepts, or
// that a stopping one refuses.
func (f *activeTry) hostDown(ctx context.Context) bool {
	ctx, cancel := context.WithTimeoutCause(ctx, probeTimeout, errHostDown)
	defer cancel()
	var connected atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{ConnectDone: func(_, _ string, err error) {
		connected.CompareAndSwap(false, err == nil)
	}})
	req := &http.Request{
		Method: http.MethodOptions, Host: f.url.Host, Header: http.Header{},
		URL: &url.URL{Scheme: f.url.Scheme, Host: f.peer.HostPort(), Opaque: "*"},
	}
	for ctx.Err() == nil {
		resp, err := f.base.RoundTrip(req.WithContext(ctx))
		if err == nil {
			resp.Body.Close()
		}
		hostReacted := err == nil || connected.Load()
		if hostReacted {
			return false
		}
		if ctx.Err() == nil && !isUnreachable(err) {
			return false
		}
		select { // a route may be missing for just a moment
		case <-ctx.Done():
		case <-time.After(probeTimeout / 4):
		}
	}
	return context.Cause(ctx) == errHostDown
}

// isUnreachable reports whether err says that a host does not answer at all.
func isUnreachable(err error) bool {
	return errors.Is(err, errHostDown) || errors.Is(err, syscall.ETIMEDOUT) ||
		errors.Is(err, syscall.EHOSTUNREACH) || errors.Is(err, syscall.ENETUNREACH)
}
