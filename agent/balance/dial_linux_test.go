package balance_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/peerhq/peer/agent/balance"
	"github.com/peerhq/peer/internal/testkit/slow"
)

// dropPackets has the kernel drop all packets for conn, as if its host had lost power.
func dropPackets(t *testing.T, conn net.Conn) {
	raw, err := conn.(*net.TCPConn).SyscallConn()
	if err == nil {
		err = raw.Control(func(fd uintptr) {
			drop := unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
			if err := unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &drop); err != nil {
				t.Error(err)
			}
		})
	}
	if err != nil {
		t.Error(err)
	}
}

// The kernel times out a connection to a silent host without the agent's help, but keeps a
// connection to a slow server. The system's default timeouts would exceed the test's deadline.
func TestConnectionTimesOutOnDeadHostButNotSlowOne(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	const pause = 12 * time.Second // longer than the timeout for a silent host
	var wg sync.WaitGroup
	defer wg.Wait()
	for _, c := range []struct {
		name, method, path string
		h2, halfOpen       bool
		upload             int
		want               error
	}{
		{name: "half-open, GET on a new connection", method: "GET", halfOpen: true},
		{name: "half-open, POST", method: "POST", upload: 1, halfOpen: true, want: syscall.ETIMEDOUT},
		{name: "half-open, HTTP/2", method: "POST", upload: 1, h2: true, halfOpen: true, want: syscall.ETIMEDOUT},
		{name: "silent after the request has arrived", method: "POST", path: "dies", want: syscall.ETIMEDOUT},
		{name: "slow answer", method: "POST", path: "slow"},
		{name: "upload that is not read", method: "POST", path: "slow", upload: 32 << 20},
	} {
		var protocols http.Protocols
		protocols.SetHTTP1(!c.h2)
		protocols.SetUnencryptedHTTP2(c.h2)
		var last atomic.Value
		s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch r.URL.Path {
			case "/dies":
				dropPackets(t, last.Load().(net.Conn))
				<-t.Context().Done()
			case "/slow":
				time.Sleep(pause)
			}
			_, _ = io.Copy(io.Discard, r.Body)
		}))
		s.Config.Protocols = &protocols
		s.Config.ConnContext = func(ctx context.Context, conn net.Conn) context.Context {
			last.Store(conn)
			return ctx
		}
		s.Start()
		t.Cleanup(s.Close)
		agent := httptest.NewServer(oneList(s.Listener.Addr().String()))
		t.Cleanup(agent.Close)
		w := start(t, balance.Config{Service: "web", Agent: agent.URL}, nil)
		if err := w.Ready(t.Context()); err != nil {
			t.Fatal(err)
		}
		f := testService{tr: balance.NewTransport(w)}
		if c.h2 {
			f.tr.Base = &http.Transport{Protocols: &protocols, DialContext: balance.DialContext}
		}
		t.Cleanup(f.tr.CloseIdleConnections)
		if _, err := f.get(); err != nil {
			t.Fatal(err)
		}
		if c.halfOpen {
			dropPackets(t, last.Load().(net.Conn))
		}
		wg.Go(func() {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			req, _ := http.NewRequestWithContext(ctx, c.method, "http://web/"+c.path, bytes.NewReader(make([]byte, c.upload)))
			began := time.Now()
			_, err := f.send(req)
			t.Logf("%s: %v after %v", c.name, err, time.Since(began))
			if !errors.Is(err, c.want) {
				t.Errorf("%s: request error = %v, want %v", c.name, err, c.want)
			}
		})
	}
}
