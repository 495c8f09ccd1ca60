package endpoint

import (
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/peerhq/peer/agent/internal/httpapi"
	"github.com/peerhq/peer/agent/internal/httpserver"
)

// pipeListener accepts the connections that are sent on it.
type pipeListener chan net.Conn

func (l pipeListener) Accept() (net.Conn, error) {
	if c, ok := <-l; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (l pipeListener) Close() error   { close(l); return nil }
func (l pipeListener) Addr() net.Addr { return &net.TCPAddr{} }

func TestMetricsPortFinishesScrapesButDoesNotWaitForIdleClients(t *testing.T) {
	const gatherTime, stopAt = 500 * time.Millisecond, 200 * time.Millisecond
	const scrape = "GET /metrics HTTP/1.1\r\nHost: a\r\n"
	for _, tt := range []struct {
		name, sends, wantBody string
		atMost                time.Duration
	}{
		{"an unused connection", "", "", 10 * time.Millisecond},
		{"half a request", scrape, "", 10 * time.Millisecond},
		{"a scrape in progress", scrape + "\r\n", "\nslow 7\n", time.Second - time.Millisecond},
		{"a body that never arrives", "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\n", "", time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			metrics := prometheus.NewRegistry()
			metrics.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "slow"}, func() float64 {
				time.Sleep(gatherTime)
				return 7
			}))
			local, err := httpapi.Start(httpserver.Config{TCP: make(pipeListener)}, httpapi.Agent{Metrics: metrics})
			if err != nil {
				t.Fatal(err)
			}
			defer local.Close(t.Context())
			l := make(pipeListener)
			port := &MetricsPort{Endpoint: &Endpoint{cfg: Config{Logger: hclog.NewNullLogger()}, server: local}, listener: l}
			if err := port.Serve(); err != nil {
				t.Fatal(err)
			}
			client, server := net.Pipe()
			defer client.Close()
			l <- server
			if _, err := io.WriteString(client, tt.sends); err != nil {
				t.Fatal(err)
			}
			response := make(chan []byte)
			go func() {
				all, _ := io.ReadAll(client)
				response <- all
			}()

			time.Sleep(stopAt)
			began := time.Now()
			err = port.Close(t.Context())
			if took := time.Since(began); err != nil || took > tt.atMost {
				t.Errorf("%s: close = %v after %v, want nil within %v", tt.name, err, took, tt.atMost)
			}
			if got := string(<-response); !strings.Contains(got, tt.wantBody) {
				t.Errorf("%s: the response = %q, want it to contain %q", tt.name, got, tt.wantBody)
			}
			time.Sleep(time.Second) // Go 1.27's server sleeps for 500 ms after an unfinished body, and must end in the bubble
		})
	}
}
