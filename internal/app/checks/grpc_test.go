package checks_test

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/internal/app/checks"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// A gRPC check interprets the responses of a health server that uses HTTP/2 without TLS.
func TestGRPCCheckInterpretsHealthResponses(t *testing.T) {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /grpc.health.v1.Health/Check", func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if r.ProtoMajor != 2 || r.Header.Get("Content-Type") != "application/grpc" || r.Header.Get("Te") != "trailers" {
			t.Errorf("request = %s with headers %v, want HTTP/2 with gRPC's Content-Type and Te", r.Proto, r.Header)
		}
		service := ""
		if len(body) > 7 {
			service = string(body[7:])
		}
		w.Header().Set("Content-Type", "application/grpc")
		w.Header().Set("Trailer", "Grpc-Status")
		answer := ""
		code := "0"
		switch service {
		case "":
			answer = "\x00\x00\x00\x00\x02\x08\x01"
		case "down":
			answer = "\x00\x00\x00\x00\x02\x08\x02"
		case "unknown":
			code = "5"
		case "broken":
			answer = "\x00\x00\x00\x01\x02\x08\x01"
		case "large":
			answer = string(bytes.Repeat([]byte("x"), 1<<20))
		default:
			t.Errorf("the check asked for the unexpected service %q", service)
		}
		_, _ = io.WriteString(w, answer)
		w.Header().Set("Grpc-Status", code)
	})
	srv := httptest.NewUnstartedServer(mux)
	srv.Config.Protocols = new(http.Protocols)
	srv.Config.Protocols.SetUnencryptedHTTP2(true)
	srv.Start()
	t.Cleanup(srv.Close)
	addr := strings.TrimPrefix(srv.URL, "http://")
	c := checks.Start(checks.Config{})
	t.Cleanup(c.Close)
	for service, want := range map[string]string{
		"":        "passing serving",
		"down":    "critical not serving",
		"unknown": `critical the gRPC server does not know the service "unknown"`,
		"broken":  "critical the target is not a gRPC health service",
		"large":   "critical the target is not a gRPC server",
	} {
		target := addr
		if service != "" {
			target += "/" + service
		}
		if err := c.Set(service+"x", checks.Spec{GRPC: target}); err != nil {
			t.Fatal(err)
		}
		var st checks.Status
		for end := time.Now().Add(20 * time.Second); st.Checked.IsZero() && time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
			st, _ = c.Status(service + "x")
		}
		if got := st.Health + " " + st.Output; got != want {
			t.Errorf("gRPC check of service %q: health and output = %s, want %s", service, got, want)
		}
	}
}

// When a gRPC target drops SYNs, each dial ends with its probe, so dials do not pile up.
func TestGRPCDialEndsWithItsProbe(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		var dialing atomic.Int64
		c := checks.Start(checks.Config{Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
			dialing.Add(1)
			defer dialing.Add(-1)
			select {
			case <-ctx.Done():
				return nil, ctx.Err()
			case <-time.After(127 * time.Second): // Linux's connect timeout
				return nil, os.ErrDeadlineExceeded
			}
		}})
		if err := c.Set("web", checks.Spec{GRPC: "10.0.0.1:5432", Interval: time.Second, Timeout: 100 * time.Millisecond}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Minute)
		synctest.Wait()
		if n := dialing.Load(); n > 1 {
			t.Errorf("%d dials at once for one check, want at most 1", n)
		}
		c.Close()
		synctest.Wait()
		if n := dialing.Load(); n > 0 {
			t.Errorf("%d dials are still pending after Close, want 0", n)
		}
		time.Sleep(3 * time.Minute) // let any remaining dials finish
	})
}
