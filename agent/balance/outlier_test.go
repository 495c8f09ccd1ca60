package balance_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/balance"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/selector"
	"github.com/peerhq/peer/testcluster"
)

// busyWeb is a cluster of six hosts. Each runs an instance of web and also sends requests to web.
type busyWeb struct {
	*testcluster.World
	nodes   []*testcluster.Node
	answers [6]atomic.Value // the http.HandlerFunc of each instance
}

// withBusyWeb runs f while each host sends 50 requests per second.
func withBusyWeb(w *testcluster.World, f func(*busyWeb)) {
	b := &busyWeb{World: w}
	b.setHandlers(unavailableFor(0))
	b.nodes = webHosts(w, len(b.answers), func(_ int, s *testcluster.Spec) { s.Config = nil })
	var running sync.WaitGroup
	defer running.Wait()
	ctx, stop := context.WithCancel(w.Context())
	defer stop()
	for i, n := range b.nodes {
		listen := new(net.ListenConfig).Listen
		if w.Name == "virtual" {
			listen = n.Host().ListenContext
		}
		l, err := listen(ctx, "tcp", netip.MustParseAddrPort(n.Addr()).Addr().String()+":0")
		if err != nil {
			w.Fatal(err)
		}
		server := &http.Server{Handler: http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
			b.answers[i].Load().(http.HandlerFunc)(rw, r)
		})}
		defer server.Close()
		running.Go(func() { _ = server.Serve(l) })
		port := netip.MustParseAddrPort(l.Addr().String()).Port()
		if err := n.Client().Register(ctx, "web", api.Registration{Port: port}); err != nil {
			w.Fatal(err)
		}
	}
	for _, n := range b.nodes {
		tr := b.newTransport(n)
		running.Go(func() { sendRequests(ctx, tr) })
	}
	w.Sleep(2 * time.Second)
	f(b)
}

// maxRequestsPerHost limits a host's requests in flight; one hung instance holds five of them.
// Without a limit, a machine that falls behind never catches up. Requests to every instance then
// time out, so none of them is an outlier.
const maxRequestsPerHost = 10

// newTransport returns the transport through which n calls web.
func (b *busyWeb) newTransport(n *testcluster.Node) *balance.Transport {
	cfg := balance.Config{Service: "web", Client: n.Client()}
	if b.Name != "virtual" {
		// An ejection needs ten failures within two seconds. With cooldowns, six callers see that many
		// only as the fault begins, and a busy machine can stall for just that long. The virtual run
		// keeps the default.
		cfg.Tune = func(c *selector.Config[*balance.Peer]) { c.Cooldown = -1 }
	}
	tr := balance.NewTransport(start(b.TB, cfg, nil))
	tr.OwnBudget()
	tr.Base = &http.Transport{DialContext: n.Dial, MaxIdleConnsPerHost: maxRequestsPerHost}
	tr.TryTimeout = 500 * time.Millisecond
	return tr
}

// sendRequests sends up to 50 requests per second until ctx is done.
func sendRequests(ctx context.Context, tr *balance.Transport) {
	var requests sync.WaitGroup
	defer requests.Wait()
	inFlight := make(chan struct{}, maxRequestsPerHost)
	for ctx.Err() == nil {
		inFlight <- struct{}{}
		requests.Go(func() {
			resp, err := tr.RoundTrip(request("GET", nil).WithContext(ctx))
			if err == nil {
				resp.Body.Close()
			}
			<-inFlight
		})
		time.Sleep(20 * time.Millisecond)
	}
}

func (b *busyWeb) setHandlers(h http.HandlerFunc) {
	for i := range b.answers {
		b.answers[i].Store(h)
	}
}

// checkEjected returns an error unless every host shows exactly the instances in want as out of
// rotation.
func (b *busyWeb) checkEjected(want string) error {
	for _, n := range b.nodes {
		g, err := n.Client().Service(b.Context(), "web", api.ServicesQuery{})
		if err != nil {
			return err
		}
		var got []string
		for _, x := range g.Instances {
			if !x.Eligible {
				why, _, _ := strings.Cut(x.DrainReason, ":")
				got = append(got, x.Node+" "+why)
			}
		}
		if strings.Join(got, ", ") != want {
			return fmt.Errorf("ejected according to %s: %q, want %q", n.Name, got, want)
		}
	}
	return nil
}

// unavailableFor returns a handler that fails the given share of requests with status 503.
func unavailableFor(share float64) http.HandlerFunc {
	random := testenv.NewRand(0)
	return func(w http.ResponseWriter, _ *http.Request) {
		if random.Float64() < share {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}
}

// An instance fails requests while its agent stays healthy. Every host ejects it within five
// seconds, and restores it after it recovers.
func TestGrayFailureEjectsInstanceOnAllHostsUntilItRecovers(t *testing.T) {
	slow.Test(t)
	random := testenv.NewRand(0)
	for name, fault := range map[string]http.HandlerFunc{
		"errors":             unavailableFor(1),
		"half errors":        unavailableFor(0.5),
		"hangs":              func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() },
		"slow":               func(http.ResponseWriter, *http.Request) { time.Sleep(random.Duration(3 * time.Second)) },
		"accepts and closes": func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
	} {
		scenario := func(w *testcluster.World) {
			withBusyWeb(w, func(b *busyWeb) {
				b.answers[3].Store(fault)
				within := 5 * time.Second
				if w.Name != "virtual" {
					within = time.Minute // on a busy machine healthy instances time out too
				}
				took := w.Eventually(within, "every host has ejected p3", func() error { return b.checkEjected("p3 fails its callers") })
				w.Logf("out for all after %v", took)
				if w.Name == "virtual" {
					b.setHandlers(unavailableFor(0))
					w.Sleep(11 * time.Second)
					w.Eventually(20*time.Second, "p3 is back in rotation", func() error { return b.checkEjected("") })
				}
			})
		}
		t.Run(name+"/virtual", func(t *testing.T) {
			slow.WithoutRace(t) // the loopback run covers this code with -race
			testcluster.Virtual(t, scenario)
		})
		// Not parallel: with the race detector, the callers of one cluster keep a core busy.
		t.Run(name+"/loopback", func(t *testing.T) { testcluster.Loopback(t, scenario) })
	}
}

// When all instances fail at the same rate, none is ejected.
func TestUniformFailureRateEjectsNoInstance(t *testing.T) {
	slow.Simulation(t)
	testcluster.Virtual(t, func(w *testcluster.World) {
		withBusyWeb(w, func(b *busyWeb) {
			for _, share := range []float64{0, 0.5, 1} {
				b.setHandlers(unavailableFor(share))
				for range 20 {
					w.Sleep(time.Second)
					if err := b.checkEjected(""); err != nil {
						w.Fatalf("all instances fail at the rate %v: %v", share, err)
					}
				}
			}
		})
	})
}
