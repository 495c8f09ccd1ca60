package balance_test

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/balance"
	"github.com/peerhq/peer/agent/internal/catalog"
	"github.com/peerhq/peer/agent/internal/httpapi"
	"github.com/peerhq/peer/agent/internal/httpserver"
	"github.com/peerhq/peer/cluster"
)

// fakeCluster provides the catalog with a cluster view in which one member changes at a time.
type fakeCluster struct {
	httpapi.StateReader // nil, because only the methods below are called

	mu      sync.Mutex
	view    *cluster.View
	changed chan struct{}
}

func (t *fakeCluster) StatusWithoutScan() api.Status { return t.Status(context.Background()) }

func (t *fakeCluster) Status(context.Context) api.Status {
	return api.Status{Schema: api.SchemaStatus, Node: api.StatusNode{Name: "a", Instance: "1"}}
}

func (t *fakeCluster) now() (*cluster.View, chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.view, t.changed
}

func (t *fakeCluster) await(ctx context.Context, index uint64) error {
	for {
		v, changed := t.now()
		if v.Index != index {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// toggleHealth toggles the service of member i between critical and passing.
func (t *fakeCluster) toggleHealth(i int) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	v := &cluster.View{Index: t.view.Index + 1, Members: append([]cluster.Member(nil), t.view.Members...)}
	m := &v.Members[i]
	health := "critical"
	if m.Services[0].Health == health {
		health = "passing"
	}
	m.Index = v.Index
	m.Services = []cluster.Service{{Name: "web", Port: 80, Health: health}}
	t.view = v
	close(t.changed)
	t.changed = make(chan struct{})
	return v.Index
}

// BenchmarkChange measures how long a change to one instance takes to reach a selector through the
// catalog, the HTTP API and a Watch.
func BenchmarkChange(b *testing.B) {
	for _, n := range []int{100, 10_000} {
		b.Run(fmt.Sprintf("instances=%d", n), func(b *testing.B) {
			t := &fakeCluster{view: &cluster.View{Index: 1}, changed: make(chan struct{})}
			for i := range n {
				t.view.Members = append(t.view.Members, cluster.Member{
					Name: fmt.Sprintf("host-%05d", i), Instance: cluster.Instance(i + 1), State: cluster.Alive, Index: 1,
					Addr: netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)}), 7946),
					Tags: map[string]string{"zone": "a"}, Services: []cluster.Service{{Name: "web", Port: 80}},
				})
			}
			c := catalog.New(catalog.Config{
				View: func() *cluster.View { v, _ := t.now(); return v }, WaitForChange: t.await,
				CheckSettled: func() error { return nil }, Name: "a", Now: time.Now,
				LocalService: func(string) *api.LocalService { return nil },
			})
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				b.Fatal(err)
			}
			s, err := httpapi.Start(httpserver.Config{TCP: l, Addr: l.Addr().String()}, httpapi.Agent{View: t, Services: c})
			if err != nil {
				b.Fatal(err)
			}
			defer s.Close(context.Background())
			views := make(chan balance.View, 1)
			w := start(b, balance.Config{Service: "web", Agent: l.Addr().String(), OnChange: func(v balance.View) { views <- v }}, nil)
			defer w.Close()
			if v := <-views; len(v.Peers) != n {
				b.Fatalf("the first view has %d peers and error %v, want %d peers", len(v.Peers), v.Err, n)
			}
			for b.Loop() {
				index := t.toggleHealth(n / 2)
				v := <-views
				if v.Index != index {
					b.Fatalf("view index = %d, want %d", v.Index, index)
				}
			}
		})
	}
}
