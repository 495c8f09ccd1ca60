package api_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

func TestNewClientParsesAddresses(t *testing.T) {
	tests := []struct{ addr, shown string }{
		{"", "127.0.0.1:7980"},
		{"127.0.0.1:7980", "127.0.0.1:7980"},
		{"host", "host:7980"},
		{":9000", "127.0.0.1:9000"},
		{"[::1]:9000", "[::1]:9000"},
		{"::1", "[::1]:7980"},
		{"[fe80::1]", "[fe80::1]:7980"},
		{" host:80 ", "host:80"},
		{"http://host", "http://host"},
		{"https://host:8443/peer/", "https://host:8443/peer"},
		{"unix:///run/peer/peer.sock", "unix:///run/peer/peer.sock"},
		{"unix:/run/peer.sock", "unix:///run/peer.sock"},
		{"/run/peer.sock", "unix:///run/peer.sock"},
	}
	for _, tt := range tests {
		c, err := api.NewClient(tt.addr)
		if err != nil {
			t.Errorf("NewClient(%q) = %v, want no error", tt.addr, err)
			continue
		}
		if c.Addr() != tt.shown {
			t.Errorf("NewClient(%q).Addr() = %q, want %q", tt.addr, c.Addr(), tt.shown)
		}
	}
	for _, bad := range []string{
		"host:port", "host:0", "host:70000", "a:b:c", "ftp://host", "http://", "http://h:x", "unix://rel/path",
		"unix:", "host/path", "http://h/?q=1", "http://user:s3cret@h", "http://user:s3cret@h:x", "host:80:90",
	} {
		_, err := api.NewClient(bad)
		if err == nil {
			t.Errorf("NewClient(%q) succeeded, want an error", bad)
		} else if strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%q: the error repeats the password: %v", bad, err)
		}
	}
}

// clientOfHandler starts a server with handler h and returns a client for it.
func clientOfHandler(t *testing.T, h http.HandlerFunc, opts ...api.Option) *api.Client {
	t.Helper()
	s := httptest.NewServer(h)
	t.Cleanup(s.Close)
	c, err := api.NewClient(s.URL, opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func TestClientMethodsSendExpectedRequests(t *testing.T) {
	var got *http.Request
	var body string
	c := clientOfHandler(t, func(w http.ResponseWriter, r *http.Request) {
		raw, _ := io.ReadAll(r.Body)
		got = r
		body = string(raw)
		io.WriteString(w, `{"joined":["x"],"index":7,"name":"n","fence":18446744073709551615}`)
	}, api.WithToken("tok"))
	ctx := t.Context()
	tests := []struct {
		do   func() error
		want string // method, URI, body
	}{
		{func() error { _, err := c.Status(ctx); return err }, "GET /v1/status "},
		{func() error {
			_, err := c.Members(ctx, api.MembersQuery{
				States: []api.State{"alive", "left"}, Tags: map[string]string{"a": "b:c"},
				Service: "web", Name: "n*", Index: 5, Wait: time.Minute,
			})
			return err
		}, "GET /v1/members?index=5&name=n%2A&service=web&state=alive&state=left&tag=a%3Ab%3Ac&wait=1m0s "},
		{func() error { _, err := c.Member(ctx, "sp ace/ü"); return err }, "GET /v1/members/sp%20ace%2F%C3%BC "},
		{func() error { _, err := c.Member(ctx, ".."); return err }, "GET /v1/members/%2E%2E "},
		{func() error { _, err := c.Lock(ctx, "a/../b?c"); return err }, "GET /v1/locks/a%2F..%2Fb%3Fc "},
		{func() error {
			_, err := c.Next(ctx, api.NextQuery{Service: "web", Policy: "p", Key: "k", Exclude: []string{"a", "b"}, Count: 2})
			return err
		}, "GET /v1/next?count=2&exclude=a&exclude=b&key=k&policy=p&service=web "},
		{func() error { _, err := c.Locks(ctx); return err }, "GET /v1/locks "},
		{func() error { _, err := c.Join(ctx, []string{"h:1"}); return err }, `POST /v1/join {"addrs":["h:1"]}`},
		{func() error { return c.Leave(ctx) }, "POST /v1/leave "},
		{func() error {
			_, err := c.Raw(ctx, "DELETE", "/v1/locks/x", url.Values{"force": {"true"}}, []byte("{}"))
			return err
		}, "DELETE /v1/locks/x?force=true {}"},
	}
	for _, tt := range tests {
		if err := tt.do(); err != nil {
			t.Errorf("the client call that should send %s failed: %v", tt.want, err)
			continue
		}
		if s := got.Method + " " + got.RequestURI + " " + body; s != tt.want {
			t.Errorf("request = %s\nwant %s", s, tt.want)
		}
		if got.Header.Get("Authorization") != "Bearer tok" {
			t.Errorf("%s: the request lacks the bearer token", tt.want)
		}
		if ct := got.Header.Get("Content-Type"); (got.Method != "GET") != (ct == "application/json") {
			t.Errorf("%s: Content-Type = %q, want application/json on every method but GET", tt.want, ct)
		}
	}
}

func TestClientRereadsAChangedTokenFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "token")
	write := func(token string) {
		if err := os.WriteFile(file, []byte(token), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("old")
	opts, err := api.Credentials{TokenFile: file}.Options()
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		got = append(got, r.Header.Get("Authorization"))
		w.WriteHeader(http.StatusUnauthorized)
	}))
	client, err := api.NewClient(agent.URL, opts...)
	if err != nil {
		t.Fatal(err)
	}
	for _, token := range []string{"", "new", "new"} { // the file is briefly empty while being rewritten
		write(token)
		_ = client.Forget(t.Context(), "x")
	}
	agent.Close()
	if want := "Bearer old, Bearer old, Bearer new"; strings.Join(got, ", ") != want {
		t.Errorf("Authorization headers = %q, want %s", got, want)
	}
}

func TestTokenFileIsDecodedAndTrimmedOrRejected(t *testing.T) {
	file := filepath.Join(t.TempDir(), "token")
	for _, tt := range []struct{ content, want string }{
		{"tok\n", ""},
		{"\ufefftok\r\n", ""},
		{" \n", "is empty"},
		{"\xff\xfet\x00o\x00k\x00", ""},
		{"t\xf6k", "save it as UTF-8"},
	} {
		if err := os.WriteFile(file, []byte(tt.content), 0o600); err != nil {
			t.Fatal(err)
		}
		opts, err := api.Credentials{TokenFile: file}.Options()
		if tt.want != "" {
			if err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("token file %q: error = %v, want %s", tt.content, err, tt.want)
			}
			continue
		}
		if err != nil {
			t.Errorf("Credentials.Options with a token file containing %q failed: %v", tt.content, err)
			continue
		}
		var got string
		agent := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { got = r.Header.Get("Authorization") }))
		client, err := api.NewClient(agent.URL, opts...)
		if err != nil {
			t.Fatal(err)
		}
		_ = client.Forget(t.Context(), "x") // the response is not JSON
		agent.Close()
		if got != "Bearer tok" {
			t.Errorf("token file %q: Authorization = %q, want Bearer tok", tt.content, got)
		}
	}
}

func TestRawReturnsTheBodyUnchanged(t *testing.T) {
	const want = "{ \"b\" : 1,\n\"a\":1.0e0}\n"
	c := clientOfHandler(t, func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, want) })
	if got, err := c.Raw(t.Context(), "GET", "/v1/status", nil, nil); err != nil || string(got) != want {
		t.Errorf("Raw = %q, %v; want %q", got, err, want)
	}
}

func TestClientDecodesAPIErrorsAndDetectsServersThatAreNotAgents(t *testing.T) {
	answer := func(status int, contentType, body string) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", contentType)
			w.Header().Set("Location", "http://127.0.0.1:1/elsewhere")
			w.WriteHeader(status)
			io.WriteString(w, body)
		}
	}
	p, _ := json.Marshal(api.NewProblem(503, api.KindNoPeers, "all 3 have failed", "start one"))
	c := clientOfHandler(t, answer(503, "application/problem+json", string(p)))
	_, err := c.Next(t.Context(), api.NextQuery{})
	var problem *api.Problem
	if !errors.As(err, &problem) || problem.Kind() != api.KindNoPeers || problem.Fix != "start one" {
		t.Errorf("error = %v, want the server's no-peers problem with its fix", err)
	}
	// The error for an unknown service includes an index to wait on.
	p, _ = json.Marshal(api.NewProblem(404, api.KindNoService, "", ""))
	c = clientOfHandler(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Peer-Index", "42")
		answer(404, "application/problem+json", string(p))(w, r)
	})
	if _, err = c.Service(t.Context(), "web", api.ServicesQuery{}); !errors.As(err, &problem) || problem.Index != 42 {
		t.Errorf("Service = %v with index %d, want a problem with index 42", err, problem.Index)
	}
	for name, h := range map[string]http.HandlerFunc{
		"a page":          answer(200, "text/html", "<html>"),
		"another's 404":   answer(404, "text/plain", "not found"),
		"another's error": answer(400, "application/problem+json", `{"type":"about:blank"}`),
		"a redirect":      answer(302, "text/html", ""),
		"half an answer":  answer(200, "application/json", `{"schema":`),
	} {
		c := clientOfHandler(t, h)
		errs := map[string]error{}
		_, errs["Status"] = c.Status(t.Context())
		_, errs["ChangeTags"] = c.ChangeTags(t.Context(), api.TagsRequest{})
		_, errs["Send"] = c.Send(t.Context(), api.SendRequest{})
		_, errs["ChangeKeyring"] = c.ChangeKeyring(t.Context(), api.KeyringRequest{})
		for method, err := range errs {
			var u *api.UnreachableError
			if !errors.As(err, &u) || !strings.Contains(err.Error(), "not a peer agent") || !strings.Contains(err.Error(), "PEER_HTTP_ADDR") {
				t.Errorf(`%s against the server %s: error = %v, want an *UnreachableError that says "not a peer agent"`, method, name, err)
			}
		}
	}
	res := `{"type":"urn:peer:error:join-failed","title":"no address answered","status":502,"joined":[],"errors":[{"addr":"h:1","error":"refused"}]}`
	c = clientOfHandler(t, answer(502, "application/problem+json", res))
	r, err := c.Join(t.Context(), []string{"h:1"})
	if !errors.As(err, &problem) || len(r.Errors) != 1 || r.Errors[0].Error != "refused" {
		t.Errorf("Join = %+v, %v; want a problem and one refused address", r, err)
	}
}

func TestUnreachableErrorNamesCauseAndFix(t *testing.T) {
	addr := "127.0.0.1:" + testenv.FreePort()
	dir := testenv.ShortDir(t)
	for target, says := range map[string]string{
		addr:                            "no agent answers at " + addr + " (connection refused); start one with `peer agent` or `peer dev`",
		filepath.Join(dir, "peer.sock"): "no such socket",
	} {
		if runtime.GOOS == "windows" && target != addr {
			continue // the agent has no Unix socket on Windows
		}
		c, err := api.NewClient(target)
		if err != nil {
			t.Fatal(err)
		}
		_, err = c.Status(t.Context())
		var u *api.UnreachableError
		if !errors.As(err, &u) || !strings.Contains(err.Error(), says) || !strings.Contains(err.Error(), "PEER_HTTP_ADDR") {
			t.Errorf("Status at the address %s: error = %v, want an *UnreachableError containing %q", target, err, says)
		}
		for _, err := range c.Events(t.Context(), api.EventID{}) {
			if !errors.As(err, &u) {
				t.Errorf("%s: Events = %v, want an *UnreachableError", target, err)
			}
		}
	}
}

// If the agent is running but does not respond, the error must not suggest starting an agent.
func TestUnresponsiveAgentErrorOmitsStartHint(t *testing.T) {
	for says, c := range map[string]*api.Client{
		"closed the connection": clientOfHandler(t, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }),
		"timed out":             clientOfHandler(t, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }, api.WithTimeout(50*time.Millisecond)),
	} {
		_, err := c.Status(t.Context())
		if err == nil || !strings.Contains(err.Error(), says) || strings.Contains(err.Error(), "start one") {
			t.Errorf("error = %v, want %q and no advice to start an agent", err, says)
		}
	}
}

func TestClientConnectsOverUnixSocket(t *testing.T) {
	testenv.NeedsUnix(t, "the agent's socket")
	path := filepath.Join(testenv.ShortDir(t), "peer.sock")
	l, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	s := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.WriteString(w, `{"schema":"peer.status/v1","node":{"name":"`+r.Host+`"}}`)
	})}
	done := make(chan error, 1)
	go func() { done <- s.Serve(l) }()
	defer func() { s.Close(); <-done }()
	c, err := api.NewClient("unix://" + path)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	st, err := c.Status(t.Context())
	if err != nil || st.Node.Name != "localhost" {
		t.Errorf("Status = %+v, %v; want the node name localhost", st.Node, err)
	}
}

func TestCallsToAHungAgentTimeOut(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		deaf := func(ctx context.Context, _, _ string) (net.Conn, error) {
			a, b := net.Pipe()
			go func() { io.Copy(io.Discard, b); b.Close() }()
			return a, nil
		}
		c, err := api.NewClient("h:1", api.WithDialer(deaf))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		timed := func(f func() error) (time.Duration, error) {
			began := time.Now()
			err := f()
			return time.Since(began), err
		}
		var u *api.UnreachableError
		d, err := timed(func() error { _, err := c.Status(t.Context()); return err })
		if d != 10*time.Second || !errors.As(err, &u) || !errors.Is(err, os.ErrDeadlineExceeded) || !strings.Contains(err.Error(), "timed out") {
			t.Errorf("Status = %v after %v, want a timeout after 10s", err, d)
		}
		d, err = timed(func() error {
			_, err := c.Members(t.Context(), api.MembersQuery{Index: 1, Wait: time.Minute})
			return err
		})
		if d != 70*time.Second || !errors.As(err, &u) {
			t.Errorf("blocking Members = %v after %v, want an *UnreachableError after 70s", err, d)
		}
		d, err = timed(func() error {
			for _, err := range c.Events(t.Context(), api.EventID{}) {
				return err
			}
			return nil
		})
		if d != 45*time.Second || !errors.As(err, &u) {
			t.Errorf("Events = %v after %v, want an *UnreachableError after 45s", err, d)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		d, err = timed(func() error { _, err := c.Status(ctx); return err })
		if d != time.Second || err != context.DeadlineExceeded {
			t.Errorf("Status with a 1s deadline = %v after %v, want context.DeadlineExceeded after 1s", err, d)
		}
	})
}

// The client retries when the socket's listen backlog is full.
func TestClientRetriesWhenListenBacklogIsFull(t *testing.T) {
	tries := 0
	c, err := api.NewClient("unix:///agent.sock", api.WithDialer(func(context.Context, string, string) (net.Conn, error) {
		tries++
		if tries < 3 {
			return nil, &net.OpError{Op: "dial", Err: os.NewSyscallError("connect", syscall.EAGAIN)}
		}
		return nil, errors.New("enough")
	}))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Live(t.Context()); tries != 3 || err == nil {
		t.Errorf("Live dialled %d times and returned %v, want 3 dials and an error", tries, err)
	}
}

// Once Hold has given up the lock, a slow caller must not receive a stale "held" event.
func TestLockStreamYieldsNoStaleEventAfterClientGivesUpTheLock(t *testing.T) {
	slow.Test(t)
	var released atomic.Bool
	c := clientOfHandler(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		began := time.Now()
		for kind := api.HoldAcquired; ; kind = api.HoldHeld {
			_ = json.NewEncoder(w).Encode(api.HoldEvent{Type: kind, ExpiresInMS: 1500, ElapsedMS: time.Since(began).Milliseconds()})
			w.(http.Flusher).Flush()
			select {
			case <-time.After(500 * time.Millisecond):
			case <-r.Context().Done():
				released.Store(true)
				return
			}
		}
	})
	n := 0
	for e, err := range c.Hold(t.Context(), "x", api.LockOptions{}) {
		if err != nil || e.Type == api.HoldLost {
			return
		}
		if left := time.Until(e.Deadline); released.Load() && left > 0 {
			t.Fatalf("Hold yielded %s, valid for another %v, after the lock was released", e.Type, left)
		}
		n++
		switch n {
		case 1:
			time.Sleep(1250 * time.Millisecond) // two renewals arrive
		case 2:
			time.Sleep(time.Until(e.Deadline) + 100*time.Millisecond)
		default:
			return
		}
	}
}

func TestMissingClientCertificateErrorSuggestsCertFile(t *testing.T) {
	s := httptest.NewUnstartedServer(http.NotFoundHandler())
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	// In TLS 1.2 the alert comes during the handshake, so it does not race with a reset.
	s.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert, MaxVersion: tls.VersionTLS12}
	s.StartTLS()
	defer s.Close()
	roots := x509.NewCertPool()
	roots.AddCert(s.Certificate())
	c, err := api.NewClient(s.URL, api.WithTLS(&tls.Config{RootCAs: roots}))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Status(t.Context()); err == nil || !strings.Contains(err.Error(), "Credentials.CertFile") {
		t.Errorf("Status error = %v, want it to mention Credentials.CertFile", err)
	}
}

func TestClientWarnsThatTLSConfigIsIgnoredWithoutHTTPS(t *testing.T) {
	for addr, want := range map[string]string{"": "", "/peer.sock": "", "https://127.0.0.1:1": "", "127.0.0.1:1": "without https://"} {
		got := testenv.DefaultLog(func() { _, _ = api.NewClient(addr, api.WithTLS(&tls.Config{})) })
		if !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("logged %q, want %q", got, want)
		}
	}
}
