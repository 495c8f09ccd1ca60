package checks

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"
)

const (
	// maxBody bounds how much of a body is read, in bytes. It is read only so that the server
	// can finish writing it; the status alone decides.
	maxBody      = 1 << 20
	maxRedirects = 10 // the same limit as in net/http's client

	// bodyWait is how long a probe waits for the end of the body before it reports its result
	// early. A local service sends maxBody in a few milliseconds.
	bodyWait = 100 * time.Millisecond

	useHTTPSHint = "; if it speaks TLS, use https://"
	hostHint     = "; if it accepts only its public name, add the header 'Host: NAME'"
)

// proxyHint returns the advice for a target that redirects to HTTPS, unless s follows it already.
func (s Spec) proxyHint() string {
	for name := range s.Header {
		if strings.EqualFold(name, "X-Forwarded-Proto") {
			return ""
		}
	}
	return "; if a proxy handles its TLS, add the header 'X-Forwarded-Proto: https'"
}

// afterUpgrade explains the failure of a request that followed a redirect from HTTP to HTTPS.
func (s Spec) afterUpgrade(failure result) result {
	return result{Critical, causeToHTTPS, "redirected to HTTPS, and then: " + failure.output + s.proxyHint()}
}

// probeHTTP performs an HTTP check, and follows redirects. It calls p.onEarlyResult if the body of
// the final response takes longer than bodyWait.
func (c *Checker) probeHTTP(ctx context.Context, s Spec, p *progress) (res result, err error) {
	u, err := url.Parse(s.HTTP)
	if err != nil {
		return result{}, err
	}
	method := cmp.Or(strings.ToUpper(s.Method), http.MethodGet)
	for redirects := 0; ; redirects++ {
		req := s.newRequest(ctx, method, u, http.Header{"Accept": {"*/*"}})
		var code int
		err := c.send(s, req, func(resp *http.Response) error {
			code = resp.StatusCode
			var hint string
			res.health, hint, u = s.classifyResponse(req, resp, redirects)
			res.cause = httpCause(code)
			status := fmt.Sprintf("answers %d %s", code, http.StatusText(code))
			unfinished := status + ", but does not finish the body" + hint
			bodyErr := discardBody(resp.Body, func() {
				if u == nil {
					p.onEarlyResult(result{res.health, res.cause, unfinished})
				}
			})
			res.output = status + hint
			if bodyErr != nil {
				res.output = unfinished
			}
			return nil
		})
		if err != nil {
			return result{}, err
		}
		if u == nil {
			return res, nil
		}
		if u.Scheme != req.URL.Scheme {
			p.upgraded.Store(true)
		}
		if code != http.StatusTemporaryRedirect && code != http.StatusPermanentRedirect && method != http.MethodHead {
			method = http.MethodGet
		}
	}
}

// classifyResponse returns the health that resp indicates, with a hint for the output. For a
// redirect that should be followed, it returns the next URL instead.
func (s Spec) classifyResponse(req *http.Request, resp *http.Response, redirects int) (health, hint string, next *url.URL) {
	code := resp.StatusCode
	location := resp.Header.Get("Location")
	switch {
	case code >= 200 && code < 300:
		return Passing, "", nil
	case code == http.StatusTooManyRequests:
		return Warning, "", nil
	case code == http.StatusBadRequest, code == http.StatusForbidden, code == http.StatusMisdirectedRequest:
		return Critical, refusalHint(req, code), nil
	case code < 300 || code >= 400 || location == "":
		return Critical, "", nil
	case redirects == maxRedirects:
		return Critical, "; too many redirects", nil
	}
	if req.URL.Scheme == "http" && strings.HasPrefix(strings.ToLower(location), "https:") {
		hint = ", a redirect to HTTPS" + s.proxyHint()
	}
	if s.DisableRedirects {
		return Critical, hint + "; disable_redirects is set", nil
	}
	next = redirectTarget(req, location)
	if next == nil {
		return Critical, hint + "; a check follows redirects on the same host and port only: check the final URL", nil
	}
	return "", "", next
}

// refusalHint returns the advice for a status with which frameworks refuse an unknown Host header.
func refusalHint(req *http.Request, code int) (hint string) {
	if req.Host == "" {
		hint = hostHint
	}
	if code == http.StatusBadRequest && req.URL.Scheme == "http" { // TLS servers answer plain HTTP with 400
		hint += useHTTPSHint
	}
	return hint
}

// discardBody reads body to its end or to maxBody. It calls onSlow if that takes longer than
// bodyWait.
func discardBody(body io.Reader, onSlow func()) error {
	done := make(chan error, 1)
	go func() {
		_, err := io.Copy(io.Discard, io.LimitReader(body, maxBody))
		done <- err
	}()
	select {
	case err := <-done:
		return err
	case <-time.After(bodyWait):
		onSlow()
		return <-done
	}
}

// redirectTarget resolves a redirect of req to location. It returns nil if the redirect leads to
// another host or port, or from TLS to plain HTTP. Servers build the location from the request's
// Host header. So a redirect to the name in that header, with the header's port or the probed port,
// is treated as one to the same host.
func redirectTarget(req *http.Request, location string) *url.URL {
	from := req.URL
	to, err := from.Parse(location)
	if err != nil || to.Host == "" {
		return nil
	}
	if to.Scheme != from.Scheme && to.Scheme != "https" {
		return nil
	}
	byHostHeader := &url.URL{Scheme: from.Scheme, Host: strings.ToLower(cmp.Or(req.Host, from.Host))}
	_, port, _ := net.SplitHostPort(address(from))
	switch address(to) {
	case address(from), address(byHostHeader), net.JoinHostPort(byHostHeader.Hostname(), port):
	default:
		return nil
	}
	to.Host = from.Host
	if to.Scheme != from.Scheme {
		to.Host = address(from) // keep the port, instead of using the new scheme's default
	}
	return to
}

// roundTripHTTP1 sends req over conn. It does not use http.Transport, which logs unsolicited
// data of a target to standard error.
func roundTripHTTP1(conn net.Conn, req *http.Request, read func(*http.Response) error) error {
	req.Close = true
	if err := req.Write(conn); err != nil {
		return err
	}
	limit := &io.LimitedReader{R: conn, N: maxResponseHeader}
	r := bufio.NewReader(limit)
	if start, _ := r.Peek(len("HTTP/")); !strings.HasPrefix("HTTP/", string(start)) {
		return probeErrorf(causeProtocol, "the target does not speak HTTP")
	}
	for {
		resp, err := http.ReadResponse(r, req)
		if err != nil {
			return err
		}
		if resp.StatusCode >= 200 || resp.StatusCode == http.StatusSwitchingProtocols {
			limit.N = 2 * maxBody // with room for the framing of chunks
			return read(resp)
		}
	}
}
