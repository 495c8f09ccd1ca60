package httpserver

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime/debug"
	"strings"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/access"
)

// contentSecurityPolicy lets the status page load its own script and style and call its own
// agent, and nothing else. Requiring Trusted Types keeps the script from inserting strings as HTML.
const contentSecurityPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; " +
	"require-trusted-types-for 'script'; trusted-types 'none'"

// handle counts each request, sets the common headers, checks access and passes the
// request to the API.
func (s *Server) handle(w http.ResponseWriter, r *http.Request) {
	if !s.requests.enter() {
		panic(http.ErrAbortHandler)
	}
	defer s.requests.leave()
	c := ConnOf(r.Context())
	rec := &statusRecorder{ResponseWriter: w, request: r}
	rt := s.api.Route(r)
	open := c.beginRequest() // net/http's ConnState hook calls c.endRequest when the response is sent
	var body []byte
	var err error
	if r.ContentLength != 0 {
		c.endRequest() // until the body has arrived, the connection is idle and may be evicted
		body, err = s.bufferBody(rec, r, s.bodyLimit(r, rt, c))
		if err == nil {
			open = c.beginRequest()
		} else {
			w.Header().Set("Connection", "close")
		}
	}
	if !open {
		panic(http.ErrAbortHandler) // the client was refused, so its request must have no effect
	}
	began := time.Now()
	defer func() {
		s.metrics.observeRequest(rt, rec.code(), time.Since(began), c.wasLongRunning())
		if !rt.Unlogged { // the query is never logged: it may contain a token
			s.log.Debug("http request", "method", r.Method, "path", r.URL.Path, "code", rec.code(), "took", time.Since(began))
		}
	}()
	defer s.recoverPanic(rec, r)

	s.setHeaders(w.Header(), r.Method)
	if !c.pooled {
		w.Header().Set("Connection", "close")
	}
	if s.cfg.SocketPath != "" && !c.IsUnixSocket() {
		w.Header().Set(api.SocketHeader, s.cfg.SocketPath)
	}
	if err == nil {
		r, err = s.authorize(rec, r, rt.Level, c)
	}
	if err != nil {
		if s.api.OnRefused != nil {
			s.api.OnRefused(r, body, err)
		}
		s.api.WriteError(rec, err)
		return
	}
	s.api.Handler.ServeHTTP(rec, r)
}

// ServeAs serves r as if caller had sent it, over the unix socket if unixSocket is true and
// otherwise over TCP. It lets tests act as other users.
func (s *Server) ServeAs(w http.ResponseWriter, r *http.Request, caller access.Caller, unixSocket bool) {
	conn, _ := net.Pipe() // for handlers that set a deadline on the connection
	defer conn.Close()
	c := &Conn{Conn: conn, limiter: newConnLimiter(nil, maxOverflow, unixSocket, s), caller: caller, pooled: true}
	s.handle(w, r.WithContext(connContext(r.Context(), c)))
}

// setHeaders sets the common headers. The response to a write is never a page, and no page can embed it. So it
// goes without the headers that protect pages, which the agent would write and its client parse twice for each lock.
func (s *Server) setHeaders(h http.Header, method string) {
	h.Set("Server", strings.TrimSuffix("peer/"+s.cfg.Version, "/"))
	h.Set("Cache-Control", "no-store")
	h.Set("X-Content-Type-Options", "nosniff")
	if !IsSafeMethod(method) {
		return
	}
	h.Set("Content-Security-Policy", contentSecurityPolicy)
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("X-Frame-Options", "DENY")
}

// authorize determines the caller of r, which arrived on c for a route that requires level l. It
// returns r with the caller in its context, and an error if the request must be rejected.
func (s *Server) authorize(w http.ResponseWriter, r *http.Request, l access.Level, c *Conn) (*http.Request, error) {
	ctx := r.Context()
	p := s.policy.Load()
	caller := c.caller
	caller.Level = p.access.LevelOf(caller)
	given := s.tokenOf(r)
	validToken := p.isToken(given)
	switch {
	case validToken:
		caller.Level = access.Operate
	case given != "" && len(p.token) > 0:
		ctx = context.WithValue(ctx, wrongTokenKey{}, "the request's token is not the agent's")
	case given != "":
		ctx = context.WithValue(ctx, wrongTokenKey{}, "the request has a token, but the agent has none set")
	}
	var err error
	if c.IsUnixSocket() {
		err = s.checkSocketHost(r)
	} else if !s.cfg.Public {
		err = cmp.Or(s.checkHost(r), s.checkOrigin(r))
		needsToken := len(p.token) > 0 && l != access.Probe
		if err == nil && needsToken && !validToken {
			err = s.unauthorized(w, given)
		}
	}
	if err != nil {
		return r, err
	}
	ctx = access.WithCaller(ctx, caller)
	return r.WithContext(ctx), RequireLevel(ctx, l, r.Method+" "+r.URL.Path)
}

// bufferBody reads the body of r into memory, and returns it. It fails if the body is larger than
// limit bytes, takes longer than bodyTimeout, or comes with a GET or HEAD request.
func (s *Server) bufferBody(w http.ResponseWriter, r *http.Request, limit int64) ([]byte, error) {
	// The deadline also applies when net/http discards a rejected body. Every connection here
	// supports deadlines, so there is no error.
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(bodyTimeout))
	if IsSafeMethod(r.Method) {
		limit = 0
	}
	if r.ContentLength > limit {
		return nil, tooLargeProblem(r.Method, limit)
	}
	raw, err := s.readBody(r, http.MaxBytesReader(w, r.Body, limit))
	if _, ok := errors.AsType[*api.Problem](err); ok {
		return nil, err
	}
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return nil, tooLargeProblem(r.Method, limit)
	}
	if err != nil {
		return nil, api.KindBadRequest.Problem(fmt.Sprintf("the body did not arrive: %v", err), "send the whole body within 10 s")
	}
	r.Body = io.NopCloser(bytes.NewReader(raw))
	return raw, nil
}

func tooLargeProblem(method string, limit int64) error {
	if IsSafeMethod(method) {
		return api.KindBadRequest.Problem(fmt.Sprintf("a %s request must not have a body", method), "send parameters in the query")
	}
	return api.KindTooLarge.Problem(fmt.Sprintf("the body has more than %d bytes", limit), "send less in one request")
}

// readBody reads body, the body of r. Reading beyond smallBody takes a slot in s.largeBodies, so that
// thousands of stalled uploads cannot fill the agent's memory.
func (s *Server) readBody(r *http.Request, body io.Reader) ([]byte, error) {
	head, err := io.ReadAll(io.LimitReader(body, smallBody))
	if err != nil || len(head) < smallBody {
		return head, err
	}
	user := s.userOf(ConnOf(r.Context()), s.tokenOf(r))
	if !s.largeBodies.TryAcquire(user) {
		s.RecordLimit(access.LargeBodies)
		return nil, overloadProblem(access.LargeBodies, "the agent is receiving too many large requests")
	}
	defer s.largeBodies.Release(user)
	rest, err := io.ReadAll(body)
	return append(head, rest...), err
}

// bodyLimit returns how many bytes of r may be buffered. Only an operator gets the higher limit of a route for operators.
func (s *Server) bodyLimit(r *http.Request, rt Route, c *Conn) int64 {
	if rt.MaxBody == 0 || rt.Level == access.Operate && !s.callerOf(c, s.tokenOf(r)).IsOperator() {
		return maxBody
	}
	return rt.MaxBody
}

// userOf returns the user to charge for what c uses before its request is authorized.
func (s *Server) userOf(c *Conn, token string) access.User { return s.callerOf(c, token).User() }

func (s *Server) callerOf(c *Conn, token string) access.Caller {
	p := s.policy.Load()
	caller := c.caller
	caller.Level = p.access.LevelOf(caller)
	if p.isToken(token) {
		caller.Level = access.Operate
	}
	return caller
}

// tokenOf returns the token that r carries, or "". It may be a bearer token, the password of
// basic authentication (which a browser can send), or the result of API.Token.
func (s *Server) tokenOf(r *http.Request) string {
	scheme, rest, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if strings.EqualFold(scheme, "Bearer") {
		return strings.TrimSpace(rest)
	}
	if _, password, ok := r.BasicAuth(); ok {
		return password
	}
	if s.api.Token != nil {
		return s.api.Token(r)
	}
	return ""
}

// isToken reports whether given is the agent's token. It compares hashes, so that
// the time it takes does not reveal the token's length.
func (p *compiledPolicy) isToken(given string) bool {
	if given == "" {
		return false
	}
	want := sha256.Sum256(p.token)
	got := sha256.Sum256([]byte(given))
	return subtle.ConstantTimeCompare(want[:], got[:]) == 1
}

// unauthorized sets the authentication challenges on w, and returns the 401 problem for a request
// with a missing or wrong token. given is the request's token, or "".
func (s *Server) unauthorized(w http.ResponseWriter, given string) error {
	w.Header().Add("WWW-Authenticate", `Bearer realm="peer"`)
	w.Header().Add("WWW-Authenticate", `Basic realm="peer (any user, the token as password)", charset="UTF-8"`)
	detail := "the request carries no token"
	if given != "" {
		detail = "the request's token is not the agent's"
	}
	fix := "send Authorization: Bearer TOKEN with the token in the agent's http.token_file (peer: --token-file, PEER_HTTP_TOKEN_FILE)"
	if s.cfg.SocketPath != "" {
		fix += ", or connect to its unix socket, " + s.cfg.SocketPath
	}
	return api.KindUnauthorized.Problem(detail, fix)
}

// recoverPanic logs a handler's panic with a sequence number, and responds with a 500 that names
// this number.
func (s *Server) recoverPanic(w *statusRecorder, r *http.Request) {
	v := recover()
	if v == nil {
		return
	}
	if err, ok := v.(error); ok && errors.Is(err, http.ErrAbortHandler) {
		panic(http.ErrAbortHandler)
	}
	n := s.panicCount.Add(1)
	s.log.Error("http handler panicked; failing the request", "panic", n, "method", r.Method, "path", r.URL.Path, "err", v, "stack", string(debug.Stack()))
	if w.status != 0 {
		// Part of the response is sent: break the connection, so that the client notices.
		panic(http.ErrAbortHandler)
	}
	s.api.WriteError(w, api.KindInternal.Problem(
		fmt.Sprintf("this request made the agent panic (panic %d in its log)", n), "report it with the agent's log"))
}
