package balance

import (
	"crypto/tls"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
)

// Transport is an http.RoundTripper that accepts services as hosts: a request to
// http://web/ is sent to the next peer of web, and to another one if that fails. Requests
// to other hosts are passed to Base.
//
// A request is retried if that is safe: if nothing was sent, because the connection
// failed, or if the request is idempotent. Idempotent requests are GET, HEAD, OPTIONS, TRACE, PUT
// and DELETE, and every request with an Idempotency-Key. A request with a body can be retried
// only if it has a GetBody, which http.NewRequest sets for bodies in memory, or if nothing was
// read of the body. No peer is tried twice for one request.
//
// Retries have a budget for the whole process: about one per ten requests, and up to
// twenty at once. That is enough to hide one bad peer, and does not add much load when
// all peers fail. Retries do not use the budget if the connection failed or the host is down.
//
// A request may take any time while its peer's host is up, even if the peer is drained,
// unhealthy or deregistered. The request is canceled, and retried if that is safe, in two cases.
// First, the cluster has lost contact with the agent on the peer's host, and the peer does not
// react to the probe "OPTIONS *" within two seconds. Second, the connection times out: see
// [DialContext].
//
// The Transport reports the result of each try to the Watch, which then avoids a failing
// peer for a while. Failures are connection errors, time-outs, server errors (see
// RetryStatus), and incomplete bodies. If the caller cancels a request, that is not a
// failure of the peer. A deadline that passes during the first try is a failure, unless
// the response header has arrived: a deadline may be the planned end of a stream. Other
// status codes from 400 on are reported as [selector.ErrRejected].
//
// The Host header is taken from the request; by default it is the service's name. For https
// the peers' certificates must be valid for the service's name. A custom Base must set that
// name as TLSClientConfig.ServerName.
//
// The fields must not be changed after the first request.
type Transport struct {
	// Services maps the names of services to their Watches. A URL with such a name must
	// not have a port, because each instance has its own.
	Services map[string]*Watch

	// Base sends the requests. Default: a separate transport for each service, without a
	// proxy, and http.DefaultTransport for other hosts. A custom Base should dial with [DialContext].
	Base http.RoundTripper
	// Attempts is how many peers one request may be sent to. Default: 3.
	Attempts int
	// TryTimeout is how long one peer may take until the header of its answer. Default:
	// no limit except the request's context.
	TryTimeout time.Duration
	// RetryStatus are the status codes that count as failures of the peer and are retried.
	// If the last try gets such a status, the caller receives that response. An empty, non-nil
	// slice retries no status. Default: 502, 503 and 504. With the default, other codes from 500 on
	// are not retried but still count as failures. The policies ByKey and Owner do not count them,
	// so that keys stay with their peer.
	RetryStatus []int
	// Hedge sends a GET, HEAD or OPTIONS without a body to a second peer too if the first
	// takes longer than 98 % of the requests, and returns the first answer. It is for
	// services whose requests all take about the same time and whose peers have spare
	// capacity: at most 2 % of the requests are sent twice, and none while the peers are
	// twice as slow as usual. Default: false.
	Hedge bool
	// Wait is how long a request waits if no peer is available. Default: no wait, except for up to
	// five seconds until the agent has sent the first list of peers.
	Wait time.Duration
	// Key returns the key for the policies ByKey and Owner. Default: no key.
	Key func(*http.Request) string

	mu       sync.Mutex
	defaults map[string]*http.Transport // keyed by service; used if Base is nil

	testBudget *retryBudget // set by tests; nil means processBudget
}

// NewTransport returns a Transport for the services of watches.
func NewTransport(watches ...*Watch) *Transport {
	t := &Transport{Services: map[string]*Watch{}}
	for _, w := range watches {
		t.Services[w.cfg.Service] = w
	}
	return t
}

// RoundTrip sends req to a peer of its service. If there is no peer, the error is a
// *NoPeersError, and if no peer answered, a *TriedError.
func (t *Transport) RoundTrip(req *http.Request) (*http.Response, error) {
	w := t.watchFor(req)
	if w == nil {
		base := t.Base
		if base == nil {
			base = http.DefaultTransport
		}
		return base.RoundTrip(req)
	}
	if p := req.URL.Port(); p != "" {
		closeBody(req)
		return nil, fmt.Errorf("request to %s: port %s: each instance of a service has its own port; leave it out", req.URL.Host, p)
	}
	t.budget().deposit()
	c := call{transport: t, watch: w, req: req, base: t.base(strings.ToLower(req.URL.Hostname())), body: &rewinder{req: req}}
	defer c.body.close()
	return c.do()
}

// watchFor returns the Watch of the service that is req's host, or nil if it is another
// host. It ignores case.
func (t *Transport) watchFor(req *http.Request) *Watch {
	if req.URL == nil || req.URL.Hostname() == "" {
		return nil // Base returns an error
	}
	host := req.URL.Hostname()
	if w := t.Services[host]; w != nil {
		return w
	}
	for name, w := range t.Services {
		if strings.EqualFold(name, host) {
			return w
		}
	}
	return nil
}

// CloseIdleConnections closes idle connections to peers. http.Client.CloseIdleConnections
// calls it.
func (t *Transport) CloseIdleConnections() {
	if c, ok := t.Base.(interface{ CloseIdleConnections() }); ok {
		c.CloseIdleConnections()
	}
	t.mu.Lock()
	transports := slices.Collect(maps.Values(t.defaults))
	t.mu.Unlock()
	for _, tr := range transports {
		tr.CloseIdleConnections()
	}
}

// base returns the transport for a service.
func (t *Transport) base(service string) http.RoundTripper {
	if t.Base != nil {
		return t.Base
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if tr := t.defaults[service]; tr != nil {
		return tr
	}
	tr := newDefaultTransport(service)
	if t.defaults == nil {
		t.defaults = map[string]*http.Transport{}
	}
	t.defaults[service] = tr
	return tr
}

// newDefaultTransport returns the default transport for a service.
func newDefaultTransport(service string) *http.Transport {
	return &http.Transport{
		// No Proxy: HTTP_PROXY is not meant for peers.
		DialContext:           DialContext,
		TLSClientConfig:       &tls.Config{ServerName: service, MinVersion: tls.VersionTLS12},
		TLSHandshakeTimeout:   5 * time.Second,
		ForceAttemptHTTP2:     true,
		MaxIdleConnsPerHost:   32,
		IdleConnTimeout:       90 * time.Second,
		ExpectContinueTimeout: time.Second,
	}
}

func (t *Transport) budget() *retryBudget {
	if t.testBudget != nil {
		return t.testBudget
	}
	return &processBudget
}

func (t *Transport) attempts() int {
	if t.Attempts > 0 {
		return t.Attempts
	}
	return 3
}

// isRetryStatus reports whether a status code is one of RetryStatus.
func (t *Transport) isRetryStatus(status int) bool {
	if t.RetryStatus == nil {
		return status == http.StatusBadGateway || status == http.StatusServiceUnavailable || status == http.StatusGatewayTimeout
	}
	return slices.Contains(t.RetryStatus, status)
}
