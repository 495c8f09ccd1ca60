package checks_test

import (
	"bufio"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/app/checks"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// newCertificate returns a self-signed certificate for names that expires after valid, and the path
// of a file with the certificate and its key.
func newCertificate(t *testing.T, valid time.Duration, names ...string) (*tls.Config, string) {
	t.Helper()
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	c := &x509.Certificate{Subject: pkix.Name{CommonName: "web"}, DNSNames: names, NotBefore: time.Now().Add(-48 * time.Hour), NotAfter: time.Now().Add(valid)}
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: must(x509.CreateCertificate(rand.Reader, c, c, key.Public(), key))})
	text = append(text, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(key))})...)
	return &tls.Config{Certificates: []tls.Certificate{must(tls.X509KeyPair(text, text))}}, writeTempFile(t, "web.pem", string(text))
}

func writeTempFile(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// awaitStatus returns the status of the service web as soon as done accepts it.
func awaitStatus(t *testing.T, c *checks.Checker, done func(checks.Status) bool) checks.Status {
	t.Helper()
	for end := time.Now().Add(90 * time.Second); ; time.Sleep(2 * time.Millisecond) {
		if st, _ := c.Status("web"); done(st) {
			return st
		} else if time.Now().After(end) {
			t.Fatalf("timed out waiting for the expected status; last status: %+v", st)
		}
	}
}

// expectProbe probes once over the real network, and checks that the result contains every string
// in want.
func expectProbe(t *testing.T, s checks.Spec, want ...string) {
	t.Helper()
	c := checks.Start(checks.Config{})
	defer c.Close()
	s.Eager = true
	s.Timeout = time.Minute
	if err := c.Set("web", s); err != nil {
		t.Fatal(err)
	}
	st := awaitStatus(t, c, func(st checks.Status) bool { return !st.Checked.IsZero() })
	for _, w := range want {
		if got := st.Health + " " + st.Output + " [" + st.Cause + "]"; !strings.Contains(got, w) {
			t.Errorf("probe of %+v:\ngot %q, want it to contain %q", s, got, w)
		}
	}
}

// startServer returns the URL of a server for h, with TLS unless cfg is nil.
func startServer(t *testing.T, cfg *tls.Config, h http.HandlerFunc) string {
	srv := httptest.NewUnstartedServer(h)
	srv.Config.ErrorLog = log.New(io.Discard, "", 0)
	t.Cleanup(srv.Close)
	srv.TLS = cfg
	if cfg == nil {
		srv.Start()
	} else {
		srv.StartTLS()
	}
	return srv.URL
}

func okHandler(http.ResponseWriter, *http.Request) {}

func TestHTTPCheckSendsConfiguredRequest(t *testing.T) {
	t.Parallel()
	cfg, _ := newCertificate(t, time.Hour, "web")
	h2 := cfg.Clone()
	h2.NextProtos = []string{"h2"}
	for proto, cfg := range map[string]*tls.Config{"HTTP/1.1 plain": nil, "HTTP/1.1 http/1.1": cfg, "HTTP/2.0 h2": h2} {
		asked := make(chan string, 1)
		url := startServer(t, cfg, func(_ http.ResponseWriter, r *http.Request) {
			alpn := "plain"
			if r.TLS != nil {
				alpn = r.TLS.NegotiatedProtocol
			}
			r.Header.Del("Connection")
			asked <- fmt.Sprint(r.Proto, " ", alpn, " ", r.Method, " ", r.Host, r.RequestURI, " ", r.Header)
		})
		_, addr, _ := strings.Cut(url, "://")
		for want, s := range map[string]checks.Spec{
			"GET " + addr + "/a?b map[Accept:[*/*] User-Agent:[peer-check]]": {},
			"POST shop.example/a?b map[Accept:[text/plain] Content-Length:[0] User-Agent:[mine] X-A:[1 2]]": {Method: "post", Header: http.Header{
				"host": {"shop.example"}, "accept": {"text/plain"}, "User-Agent": {"mine"}, "x-a": {" 1", "2"}, "Content-Length": {"9"}, "Connection": {"upgrade"},
			}},
		} {
			s.HTTP = url + "/a?b"
			s.TLSSkipVerify = true
			expectProbe(t, s, "passing answers 200")
			if t.Failed() {
				return
			}
			if got := <-asked; got != proto+" "+want {
				t.Errorf("request:\n got %s\nwant %s %s", got, proto, want)
			}
		}
	}
}

func TestRedirectsStayOnSameHostAndPort(t *testing.T) {
	for _, c := range []struct {
		code     int
		location string
		spec     checks.Spec
		want     string // the second request; empty: none
	}{
		{301, "/b", checks.Spec{}, "GET 10.0.0.1:8080/b"},
		{302, "b?c", checks.Spec{Method: "POST"}, "GET 10.0.0.1:8080/b?c"},
		{303, "/b", checks.Spec{Method: "HEAD"}, "HEAD 10.0.0.1:8080/b"},
		{307, "http://10.0.0.1:8080/b", checks.Spec{Method: "POST"}, "POST 10.0.0.1:8080/b"},
		{308, "/b", checks.Spec{Header: http.Header{"Host": {"shop"}, "X-Key": {" k"}}}, "GET shop/b k"},
		{301, "http://SHOP/b", checks.Spec{Header: http.Header{"Host": {"Shop"}}}, "GET Shop/b"},
		{301, "http://shop:8080/b", checks.Spec{Header: http.Header{"Host": {"shop"}}}, "GET shop/b"},
		{301, "https://shop/b", checks.Spec{Header: http.Header{"Host": {"shop"}}}, ""},
		{301, "http://shop:9/b", checks.Spec{Header: http.Header{"Host": {"shop"}}}, ""},
		{301, "http://10.0.0.1/b", checks.Spec{}, ""},
		{301, "//10.0.0.2:8080/b", checks.Spec{}, ""},
		{301, "ftp://10.0.0.1:8080/b", checks.Spec{}, ""},
		{301, "/b", checks.Spec{DisableRedirects: true}, ""},
		{304, "", checks.Spec{}, ""},
	} {
		testenv.Bubble(t, func(t *testing.T) {
			second := ""
			s := &fakeTarget{serve: func(conn net.Conn) {
				r := must(http.ReadRequest(bufio.NewReader(conn)))
				if r.URL.Path == "/a" {
					fmt.Fprintf(conn, "HTTP/1.1 %d x\r\nLocation: %s\r\n\r\n", c.code, c.location)
					return
				}
				second = strings.TrimSpace(r.Method + " " + r.Host + r.RequestURI + " " + r.Header.Get("X-Key"))
				fmt.Fprint(conn, okResponse)
			}}
			k := checks.Start(checks.Config{Dial: func(ctx context.Context, network, addr string) (net.Conn, error) {
				if addr != "10.0.0.1:8080" {
					t.Errorf("case %+v: the check dialled %s, want only 10.0.0.1:8080", c, addr)
				}
				return s.dial(ctx, network, addr)
			}})
			defer k.Close()
			c.spec.HTTP = "http://10.0.0.1:8080/a"
			if err := k.Set("web", c.spec); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
			if st := webStatus(t, k); second != c.want || (st.Health == checks.Passing) != (c.want != "") {
				t.Errorf("case %+v: second request = %q, status = %+v, want %q, and passing only if the redirect is followed", c, second, st, c.want)
			}
		})
	}
}

// A check reads the whole of a large body, even one that starts late, so the server gets no write
// error.
func TestHTTPCheckReadsWholeBody(t *testing.T) {
	var failed error
	withChecker(t, checks.Spec{HTTP: "http://10.0.0.1/"}, func(c net.Conn) {
		respondWith("HTTP/1.1 200 OK\r\nContent-Length: 1000000\r\n\r\n")(c)
		time.Sleep(time.Second)
		_, failed = c.Write(make([]byte, 1e6))
	}, func(c *checks.Checker, _ *fakeTarget, _ *[]string) {
		time.Sleep(2 * time.Second)
		if st := webStatus(t, c); failed != nil || st.Output != "answers 200 OK" {
			t.Errorf("server's write error = %v, status = %+v, want no error and 200 OK", failed, st)
		}
	})
}

func TestTLSErrorsNameTheFix(t *testing.T) {
	t.Parallel()
	type spec = checks.Spec
	cfg, ca := newCertificate(t, time.Hour, "web")
	_, otherCA := newCertificate(t, time.Hour, "web")
	old, oldCA := newCertificate(t, -time.Hour, "web")
	nameless, namelessCA := newCertificate(t, time.Hour)
	mutual := cfg.Clone()
	mutual.ClientAuth = tls.RequireAnyClientCert
	mutual.MaxVersion = tls.VersionTLS12
	url := startServer(t, cfg, okHandler)
	plain := startServer(t, nil, okHandler)
	down := startServer(t, cfg, func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "http://"+r.Host, http.StatusFound) })

	expectProbe(t, spec{HTTP: url, TLSServerName: "web", CAFile: ca}, "passing")
	expectProbe(t, spec{HTTP: url, TLSSkipVerify: true}, "passing")
	expectProbe(t, spec{HTTP: url, CAFile: ca}, "critical", `is for "web", not for 127.0.0.1: set tls_server_name`)
	expectProbe(t, spec{HTTP: url, TLSServerName: "web", CAFile: otherCA}, "critical", "not trusted", "ca_file", "tls_skip_verify")
	expectProbe(t, spec{HTTP: url, CAFile: ca + "x"}, "critical ca_file", "must be able to read it")
	expectProbe(t, spec{HTTP: url, CAFile: t.TempDir()}, "critical ca_file", "not a regular file")
	expectProbe(t, spec{HTTP: url, CAFile: writeTempFile(t, "a", "text")}, "critical ca_file", "no certificate")
	expectProbe(t, spec{HTTP: startServer(t, old, okHandler), TLSServerName: "web", CAFile: oldCA}, "critical", "renew it", "[certificate expired]")
	expectProbe(t, spec{HTTP: startServer(t, nameless, okHandler), TLSServerName: "web", CAFile: namelessCA}, "critical", "no subject alternative name web")
	expectProbe(t, spec{HTTP: startServer(t, mutual, okHandler), TLSSkipVerify: true}, "critical", "no client certificate")
	expectProbe(t, spec{HTTP: down, TLSSkipVerify: true}, "critical answers 302", "check the final URL")
	expectProbe(t, spec{HTTP: strings.Replace(url, "https", "http", 1)}, "critical", "use https://")
	expectProbe(t, spec{HTTP: strings.Replace(plain, "http", "https", 1)}, "critical", "use http://")
	expectProbe(t, spec{GRPC: strings.TrimPrefix(url, "https://"), GRPCUseTLS: true, TLSSkipVerify: true}, "critical", "ALPN h2")
}

func TestRenewedCAFileIsUsed(t *testing.T) {
	t.Parallel()
	cfg, renewed := newCertificate(t, time.Hour, "web")
	_, ca := newCertificate(t, time.Hour, "web")
	c := checks.Start(checks.Config{})
	defer c.Close()
	if err := c.Set("web", checks.Spec{HTTP: startServer(t, cfg, okHandler), TLSServerName: "web", CAFile: ca, Eager: true}); err != nil {
		t.Fatal(err)
	}
	awaitStatus(t, c, func(st checks.Status) bool { return strings.Contains(st.Output, "not trusted") })
	if err := os.Rename(renewed, ca); err != nil {
		t.Fatal(err)
	}
	awaitStatus(t, c, func(st checks.Status) bool { return st.Health == checks.Passing })
}

// startProgram runs a program until the test ends, and waits until it listens at addr.
func startProgram(t *testing.T, need, program, addr string, args ...string) {
	t.Helper()
	path, err := exec.LookPath(program)
	if err != nil {
		if path, err = exec.LookPath("/usr/sbin/" + program); err != nil {
			testenv.Unavailable(t, need, "no "+program+" on this machine")
		}
	}
	cmd := exec.CommandContext(t.Context(), path, args...)
	cmd.Stderr = t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() })
	c := checks.Start(checks.Config{})
	defer c.Close()
	if err := c.Set("web", checks.Spec{TCP: addr, Eager: true}); err != nil {
		t.Fatal(err)
	}
	awaitStatus(t, c, func(st checks.Status) bool { return st.Health == checks.Passing })
}

func TestHTTPCheckWorksWithNginx(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	_, cert := newCertificate(t, time.Hour, "shop.example")
	dir := filepath.Dir(cert)
	plain := "127.0.0.1:" + testenv.FreePort()
	secure := "127.0.0.1:" + testenv.FreePort()
	conf := writeTempFile(t, "nginx.conf", fmt.Sprintf(`daemon off; master_process off; pid nginx.pid; events {}
http {
	access_log off;
	client_body_temp_path t; proxy_temp_path t; fastcgi_temp_path t; uwsgi_temp_path t; scgi_temp_path t;
	server { listen %[1]s default_server; listen %[2]s ssl http2 default_server; ssl_reject_handshake on; return 404; }
	server {
		listen %[1]s; listen %[2]s ssl; server_name shop.example;
		ssl_certificate %[3]s; ssl_certificate_key %[3]s;
		error_page 497 https://$host:$server_port$request_uri;
		location = /health { return 301 /health/; }
		location = /health/ { return 200 ok; }
	}
}`, plain, secure, cert))
	startProgram(t, "nginx", "nginx", secure, "-p", dir, "-c", conf, "-e", "stderr")
	host := http.Header{"Host": {"shop.example"}}
	expectProbe(t, checks.Spec{HTTP: "http://" + plain + "/health"}, "critical answers 404")
	expectProbe(t, checks.Spec{HTTP: "http://" + plain + "/health", Header: host}, "passing")
	expectProbe(t, checks.Spec{HTTP: "https://" + secure + "/health", Header: host, TLSSkipVerify: true}, "critical", "set tls_server_name")
	expectProbe(t, checks.Spec{HTTP: "https://" + secure + "/health", Header: host, TLSServerName: "shop.example", CAFile: cert}, "passing")
	// The server redirects to TLS on the same port, which fails because an IP address is not sent
	// as a server name.
	expectProbe(t, checks.Spec{HTTP: "http://" + secure + "/health", Header: host, TLSSkipVerify: true}, "critical", "unrecognized name")
}

func TestHTTPCheckWorksWithPythonServer(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	dir := t.TempDir()
	port := testenv.FreePort()
	if err := os.Mkdir(filepath.Join(dir, "health"), 0o700); err != nil {
		t.Fatal(err)
	}
	startProgram(t, "python", "python3", "127.0.0.1:"+port, "-m", "http.server", "-b", "127.0.0.1", "-d", dir, port)
	url := "http://127.0.0.1:" + port + "/health"
	expectProbe(t, checks.Spec{HTTP: url}, "passing")
	expectProbe(t, checks.Spec{HTTP: url, Method: "HEAD"}, "passing")
	expectProbe(t, checks.Spec{HTTP: url, Method: "POST"}, "critical answers 501")
	expectProbe(t, checks.Spec{HTTP: url, DisableRedirects: true}, "critical answers 301")
}
