package httpserver

import (
	"net"
	"testing"
	"time"
)

// A connection with unread input is not evicted. It is evicted once the input has been read and
// has turned out to be an incomplete request.
func TestUnreadConnectionsStay(t *testing.T) {
	for _, network := range []string{"tcp", "unix"} {
		t.Run(network, func(t *testing.T) {
			addr := map[string]string{"tcp": "127.0.0.1:0", "unix": t.TempDir() + "/s"}[network]
			inner, err := net.Listen(network, addr)
			if err != nil {
				t.Fatal(err)
			}
			l := newConnLimiter(inner, 1, false, &Server{metrics: newMetrics("peer_http", "a test")})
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
				t.Fatal("it gave way with a request that nobody had read")
			case <-time.After(3 * minIdle):
			}
			b := make([]byte, 16)
			if n, err := first.Read(b); string(b[:n]) != "GET /" {
				t.Fatalf("read %q, %v", b[:n], err)
			}
			if _, err := first.Read(b); err == nil {
				t.Error("half a request did not give way")
			}
			(<-second).Close()
		})
	}
}
