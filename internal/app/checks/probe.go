package checks

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync/atomic"

	"github.com/peerhq/peer/internal/base/neterr"
)

// maxResponseHeader bounds the header of a response, in bytes.
const maxResponseHeader = 64 << 10

// probeError is an error whose text is safe to show as a check's output: it contains no data from
// the target, except from its certificate.
type probeError struct{ cause, output string }

func (e probeError) Error() string { return e.output }

func probeErrorf(cause, format string, a ...any) error {
	return probeError{cause, fmt.Sprintf(format, a...)}
}

// result is the outcome of one probe or report. Its cause is ignored if it is passing.
type result struct{ health, cause, output string }

// probe checks a target once, and returns within s.Timeout. If the health is known long before the
// probe ends, probe first passes it to onEarlyResult, once.
func (c *Checker) probe(ctx context.Context, s Spec, onEarlyResult func(result)) result {
	return c.probeWith(ctx, s, &progress{onEarlyResult: onEarlyResult})
}

// progress tells the caller of a probe how far it has got.
type progress struct {
	onEarlyResult func(result)
	upgraded      atomic.Bool // the probe has followed a redirect from HTTP to HTTPS
}

// probeWith is like probe, and keeps p up to date.
func (c *Checker) probeWith(ctx context.Context, s Spec, p *progress) result {
	ctx, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	var res result
	var err error
	switch {
	case s.HTTP != "":
		res, err = c.probeHTTP(ctx, s, p)
	case s.GRPC != "":
		res, err = c.probeGRPC(ctx, s)
	default:
		res, err = c.probeTCP(ctx, s)
	}
	if err == nil {
		return res
	}
	failure := result{Critical, errorCause(err), describeError(err)}
	if ctx.Err() != nil {
		failure = s.timedOut()
	}
	if p.upgraded.Load() {
		return s.afterUpgrade(failure)
	}
	return failure
}

func (s Spec) timedOut() result {
	return result{Critical, causeTimeout, fmt.Sprintf("no answer within %v", s.Timeout)}
}

func (c *Checker) probeTCP(ctx context.Context, s Spec) (result, error) {
	conn, err := c.cfg.Dial(ctx, "tcp", s.TCP)
	if err != nil {
		return result{}, err
	}
	conn.Close()
	return result{health: Passing, output: "accepts connections"}, nil
}

// newRequest returns a request for u with the headers of s. defaults supplies the headers that s
// does not set.
func (s Spec) newRequest(ctx context.Context, method string, u *url.URL, defaults http.Header) *http.Request {
	h := http.Header{}
	for name, values := range s.Header {
		for _, v := range values {
			h.Add(name, strings.TrimSpace(v))
		}
	}
	defaults.Set("User-Agent", "peer-check")
	for name, values := range defaults {
		if h[name] == nil {
			h[name] = values
		}
	}
	req := &http.Request{Method: method, URL: u, Host: h.Get("Host"), Header: h}
	for _, name := range []string{"Host", "Connection", "Content-Length"} { // net/http writes these
		h.Del(name)
	}
	return req.WithContext(ctx)
}

// address returns the host and port of u.
func address(u *url.URL) string {
	defaultPort := map[string]string{"http": "80", "https": "443"}[u.Scheme]
	return net.JoinHostPort(strings.ToLower(u.Hostname()), cmp.Or(u.Port(), defaultPort))
}

// send sends req and calls read with the response. Each request uses a new connection, because with
// a reused connection a check would not notice that the service no longer listens. Proxy settings
// are ignored, because the service is local.
func (c *Checker) send(s Spec, req *http.Request, read func(*http.Response) error) error {
	ctx := req.Context()
	raw, err := c.cfg.Dial(ctx, "tcp", address(req.URL))
	if err != nil {
		return err
	}
	defer raw.Close()
	defer context.AfterFunc(ctx, func() { raw.Close() })()
	conn := raw
	http2 := s.GRPC != ""
	if req.URL.Scheme == "https" {
		var secure *tls.Conn
		if secure, err = s.handshake(ctx, raw, req.URL.Hostname()); err != nil {
			return err
		}
		defer secure.Close() // servers log an error if close_notify is missing
		conn = secure
		http2 = secure.ConnectionState().NegotiatedProtocol == "h2"
	}
	roundTrip := roundTripHTTP1
	if http2 {
		roundTrip = roundTripHTTP2
	}
	answered := false
	err = roundTrip(conn, req, func(resp *http.Response) error {
		answered = true
		return read(resp)
	})
	if err == nil || answered || req.URL.Scheme == "https" {
		return err
	}
	if s.GRPC != "" {
		return probeError{errorCause(err), describeError(err) + "; if it speaks TLS, set grpc_use_tls"}
	}
	return probeError{errorCause(err), describeError(err) + useHTTPSHint}
}

// roundTripHTTP2 sends req over conn, with or without TLS.
func roundTripHTTP2(conn net.Conn, req *http.Request, read func(*http.Response) error) error {
	dial := func(context.Context, string, string) (net.Conn, error) { return conn, nil }
	t := &http.Transport{
		DialContext: dial, DialTLSContext: dial, DisableCompression: true, MaxResponseHeaderBytes: maxResponseHeader, Protocols: new(http.Protocols),
	}
	t.Protocols.SetHTTP2(true)
	t.Protocols.SetUnencryptedHTTP2(true)
	client, err := t.NewClientConn(req.Context(), req.URL.Scheme, address(req.URL))
	if err != nil {
		return err
	}
	defer client.Close()
	resp, err := client.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	return read(resp)
}

// describeError describes err in one line. It never returns the text of a net/http error, which may
// quote data that the target sent.
func describeError(err error) string {
	var probeErr probeError
	var dns *net.DNSError
	var op *net.OpError
	switch {
	case errors.As(err, &probeErr):
		return probeErr.Error()
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded):
		return "no answer in time"
	case neterr.Refused(err):
		return "connection refused"
	case errors.As(err, &dns):
		return "unknown host " + dns.Name
	case errors.As(err, &op) && op.Op == "remote error": // a TLS alert; with TLS 1.3 it may follow the handshake
		return "the target refuses the connection (" + op.Err.Error() +
			"): set tls_server_name if it needs a name; a check has no client certificate, and needs TLS 1.2 or later"
	case op != nil:
		return op.Op + ": " + op.Err.Error()
	}
	return "the connection broke before an answer"
}
