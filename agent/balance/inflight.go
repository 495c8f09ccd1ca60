package balance

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/base/neterr"
)

// probeTimeout is how long a probe waits for any reaction from an instance. It
// allows for one lost SYN, which is sent again after a second.
const probeTimeout = 2 * time.Second

// inFlight tracks the tries (attempts to send a request) in progress, to cancel them if the
// peer's host is down. The first sign is that the cluster reports the member, the agent on that
// host, as failed. But the agent may have crashed alone, so the instance is probed first.
type inFlight struct {
	failed  atomic.Pointer[map[string]bool] // names of members that are suspect or have failed
	changed chan struct{}                   // wakes run when update has found such members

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

// add tracks try until its context ctx is done. The returned function removes and cancels try.
func (in *inFlight) add(ctx context.Context, try *activeTry) (end func()) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.tries[try] = struct{}{}
	remove := func() {
		in.mu.Lock()
		defer in.mu.Unlock()
		delete(in.tries, try)
	}
	stop := context.AfterFunc(ctx, remove) // for a caller that cancels but never closes the body
	return func() {
		stop()
		remove()
		try.cancel(nil)
	}
}

// update records which members of the given instances are suspect or have failed.
func (in *inFlight) update(instances []api.ServiceInstance) {
	failed := map[string]bool{}
	for _, inst := range instances {
		if inst.State == api.StateSuspect || inst.State == api.StateFailed {
			failed[inst.Node] = true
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
		for try := range in.tries {
			if failed[try.peer.Name] {
				byAddr[try.peer.HostPort()] = append(byAddr[try.peer.HostPort()], try)
			}
		}
		in.mu.Unlock()
		var probes sync.WaitGroup
		for _, tries := range byAddr {
			probes.Go(func() {
				if tries[0].probeHostDown(ctx) {
					for _, try := range tries {
						try.cancel(errHostDown)
					}
				}
			})
		}
		probes.Wait()
	}
}

// probeHostDown reports whether the host of try's peer is down. It sends "OPTIONS *", a request
// without effect, through try's transport. Any response shows that the host is up. So does an
// accepted connection without a response, or a refused connection.
func (try *activeTry) probeHostDown(ctx context.Context) bool {
	ctx, cancel := context.WithTimeoutCause(ctx, probeTimeout, errHostDown)
	defer cancel()
	var connected atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{ConnectDone: func(_, _ string, err error) {
		connected.CompareAndSwap(false, err == nil)
	}})
	req := &http.Request{
		Method: http.MethodOptions, Host: try.url.Host, Header: http.Header{},
		URL: &url.URL{Scheme: try.url.Scheme, Host: try.peer.HostPort(), Opaque: "*"},
	}
	for ctx.Err() == nil {
		resp, err := try.base.RoundTrip(req.WithContext(ctx))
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
	return errors.Is(err, errHostDown) || neterr.TimedOut(err) ||
		neterr.Unreachable(err)
}
