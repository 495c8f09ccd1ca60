package httpserver

import (
	"bufio"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/memnet"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// slowResponseTime is how long the handler of startSlowServer takes.
const slowResponseTime = time.Second

// startSlowServer starts a server on a simulated network, and returns it with a client's connection.
// listener is "tcp", "socket" or "tls".
func startSlowServer(t *testing.T, listener string, secure *tls.Config) (*Server, net.Conn) {
	t.Helper()
	host := memnet.New(1, memnet.Link{}).Host("10.0.0.1")
	l, err := host.ListenContext(t.Context(), "tcp", "10.0.0.1:80")
	if err != nil {
		t.Fatal(err)
	}
	configs := map[string]Config{"tcp": {TCP: l}, "socket": {Socket: l}, "tls": {TCP: l, TLS: secure}}
	s, err := Start(configs[listener], API{
		MetricPrefix: "peer_http",
		Route:        func(*http.Request) Route { return Route{} },
		Handler:      http.HandlerFunc(func(http.ResponseWriter, *http.Request) { time.Sleep(slowResponseTime) }),
		WriteError:   func(_ http.ResponseWriter, err error) { t.Errorf("the server refused the request: %v", err) },
	})
	if err != nil {
		t.Fatal(err)
	}
	conn, err := host.DialContext(t.Context(), "tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return s, conn
}

// testTLS returns matching configurations for a server and its client.
func testTLS() (server, client *tls.Config) {
	s := httptest.NewTLSServer(nil)
	defer s.Close()
	client = s.Client().Transport.(*http.Transport).TLSClientConfig
	client.ServerName = "example.com"
	return s.TLS, client
}

func TestUnusedConnectionDoesNotDelayClose(t *testing.T) {
	serverTLS, clientTLS := testTLS()
	for name, test := range map[string]struct {
		listener  string
		handshake bool
		sends     string
	}{
		"tcp":                    {listener: "tcp"},
		"socket":                 {listener: "socket"},
		"half a header":          {listener: "tcp", sends: "GET / HTTP/1.1\r\n"},
		"before a TLS handshake": {listener: "tls"},
		"in a TLS handshake":     {listener: "tls", sends: "\x16\x03\x01"},
		"after a TLS handshake":  {listener: "tls", handshake: true},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Bubble(t, func(t *testing.T) {
				s, conn := startSlowServer(t, test.listener, serverTLS)
				if test.handshake {
					secure := tls.Client(conn, clientTLS)
					if err := secure.Handshake(); err != nil {
						t.Fatal(err)
					}
				}
				if _, err := io.WriteString(conn, test.sends); err != nil {
					t.Fatal(err)
				}
				time.Sleep(minIdle)
				began := time.Now()
				err := s.Close(t.Context())
				if took := time.Since(began); err != nil || took > 10*time.Millisecond {
					t.Errorf("Close = %v after %v, want nil at once", err, took)
				}
			})
		})
	}
}

// A client has connected just before Close. Its connection stays open for minIdle, so that the client
// can send its request and then see an ordinary disconnect.
func TestCloseGivesANewConnectionTimeToSend(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		s, conn := startSlowServer(t, "tcp", nil)
		began := time.Now()
		closed := make(chan error)
		time.AfterFunc(minIdle/2, func() { closed <- s.Close(t.Context()) })
		_, err := conn.Read(make([]byte, 1))
		if took := time.Since(began); err != io.EOF || took != minIdle {
			t.Errorf("Read = %v after %v, want EOF after %v", err, took, minIdle)
		}
		if err := <-closed; err != nil {
			t.Errorf("Close = %v, want nil", err)
		}
	})
}

func TestCloseLetsARequestFinish(t *testing.T) {
	serverTLS, clientTLS := testTLS()
	for _, listener := range []string{"tcp", "socket", "tls"} {
		t.Run(listener, func(t *testing.T) {
			testenv.Bubble(t, func(t *testing.T) {
				s, conn := startSlowServer(t, listener, serverTLS)
				if listener == "tls" {
					conn = tls.Client(conn, clientTLS)
				}
				if _, err := io.WriteString(conn, "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"); err != nil {
					t.Fatal(err)
				}
				time.Sleep(slowResponseTime / 2)
				if err := s.Close(t.Context()); err != nil {
					t.Errorf("Close = %v, want nil", err)
				}
				resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
				if err != nil || resp.StatusCode != http.StatusOK {
					t.Errorf("response = %v, %v; want status 200", resp, err)
				}
			})
		})
	}
}
