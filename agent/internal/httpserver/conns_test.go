package httpserver

import (
	"bufio"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/access"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

func serverWithPool(size int) *Server {
	s := &Server{
		cfg:     Config{Conns: access.NewPool(size), Limits: access.NewLimitLog(hclog.NewNullLogger())},
		metrics: newMetrics("peer_http", "a test"),
	}
	s.SetPolicy(Policy{})
	return s
}

// An ordinary user may take one of the pool's two slots. The second connection uses the overflow
// slot until the third evicts it. The evicted client receives an explanation.
func TestEvictedClientReceives503TooManyStreams(t *testing.T) {
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := serverWithPool(2)
	l := newConnLimiter(inner, 1, false, s)
	defer l.Close()
	var clients, accepted [3]net.Conn
	for i := range clients {
		clients[i], err = net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer clients[i].Close()
		accepted[i], err = l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer accepted[i].Close()
		go io.Copy(io.Discard, accepted[i])
	}
	resp, err := http.ReadResponse(bufio.NewReader(clients[1]), nil)
	if err != nil {
		t.Fatal(err)
	}
	var p api.Problem
	err = json.NewDecoder(resp.Body).Decode(&p)
	if err != nil || resp.StatusCode != 503 || p.Kind() != api.KindTooManyStreams {
		t.Errorf("the evicted client got %d %+v, %v; want 503 KindTooManyStreams", resp.StatusCode, p, err)
	}
	if err := accepted[0].Close(); err != nil {
		t.Errorf("the pooled connection was closed: %v", err)
	}
	if n := s.cfg.Conns.InUse(); n != 0 {
		t.Errorf("Conns.InUse() after closing the connection = %d, want 0", n)
	}
}

// A connection with unread input is not evicted. It is evicted once the input has been read and
// has turned out to be an incomplete request.
func TestConnectionWithUnreadInputIsNotEvicted(t *testing.T) {
	testenv.NeedsUnix(t, "peeking at a socket")
	for _, network := range []string{"tcp", "unix"} {
		t.Run(network, func(t *testing.T) {
			addr := map[string]string{"tcp": "127.0.0.1:0", "unix": testenv.ShortDir(t) + "/s"}[network]
			inner, err := net.Listen(network, addr)
			if err != nil {
				t.Fatal(err)
			}
			l := newConnLimiter(inner, 1, false, serverWithPool(0))
			defer l.Close()
			open := func(says string) {
				c, err := net.Dial(network, inner.Addr().String())
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { c.Close() })
				if _, err := c.Write([]byte(says)); err != nil {
					t.Fatal(err)
				}
			}
			open("GET /")
			first, err := l.Accept()
			if err != nil {
				t.Fatal(err)
			}
			open("GET /")
			second := make(chan net.Conn, 1)
			go func() {
				c, _ := l.Accept()
				second <- c
			}()
			select {
			case <-second:
				t.Fatal("a connection with unread input was evicted")
			case <-time.After(3 * minIdle):
			}
			b := make([]byte, 16)
			if n, err := first.Read(b); string(b[:n]) != "GET /" {
				t.Fatalf(`Read on the first connection = %q, %v; want "GET /"`, b[:n], err)
			}
			if _, err := first.Read(b); err == nil {
				t.Error("a connection with an incomplete request was not evicted")
			}
			(<-second).Close()
		})
	}
}

// A connection that is kept open for a lock counts against a separate, bounded pool instead of the
// listener's limit. Closing a connection frees whichever slot it was using.
func TestConnectionsKeptForLocksAreBounded(t *testing.T) {
	s := serverWithPool(0)
	s.lockConns = access.NewPool(4)
	l := newConnLimiter(nil, 3, false, s)
	l.open = 3
	var conns [3]*Conn
	for i := range conns {
		conns[i] = &Conn{limiter: l, user: access.User{IsOperator: true}}
	}
	w := httptest.NewRecorder()
	done := conns[0].ExemptFromLimit()
	for _, c := range conns {
		w.Header().Set("Connection", "close")
		c.KeepForLock(w)
		c.KeepForLock(w)
	}
	done()
	if l.open != 1 || s.lockConns.InUse() != 2 || w.Header().Get("Connection") != "close" {
		t.Errorf(`after KeepForLock: %d listener slots and %d lock slots in use, want 1 listener slot, 2 lock slots and "Connection: close" in the last header %v`, l.open, s.lockConns.InUse(), w.Header())
	}
	for _, c := range conns {
		l.drop(c)
	}
	if l.open != 0 || s.lockConns.InUse() != 0 {
		t.Errorf("after closing: %d listener slots and %d lock slots in use, want 0", l.open, s.lockConns.InUse())
	}
}
