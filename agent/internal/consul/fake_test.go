package consul_test

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent/internal/consul"
	"github.com/peerhq/peer/agent/internal/registry"
)

// unlimitedWaiting is a consul.WaitSlotFunc that always has a free slot.
func unlimitedWaiting(*http.Request) (func(), bool) { return func() {}, true }

// handlerOf returns a Consul API handler backed by source, with no local registrations.
func handlerOf(source consul.Source, waiting consul.WaitSlotFunc) http.Handler {
	return consul.New(source, consul.WriteHandler{Registry: noRegistrations}, waiting).Handler
}

var noRegistrations = registry.Open(registry.Config{Logger: hclog.NewNullLogger()})

// fakeSource is a Source with three nodes, and the instances that a test puts on them.
type fakeSource struct {
	mu       sync.Mutex
	changed  chan struct{} // closed on every change
	nodes    []consul.Node
	services map[string][]consul.Instance
	index    uint64            // the index of the whole catalog
	since    map[string]uint64 // the index of each service's last change
	reads    int
	why      error // the result of Ready
}

func newFakeSource() *fakeSource {
	f := &fakeSource{changed: make(chan struct{}), services: map[string][]consul.Instance{}, index: 1, since: map[string]uint64{}}
	for i, name := range []string{"a", "b", "c"} {
		f.nodes = append(f.nodes, consul.Node{
			Name: name, IP: netip.AddrFrom4([4]byte{10, 0, 0, byte(i + 1)}), Port: 7946, Self: i == 0, Tags: map[string]string{"zone": "z" + strconv.Itoa(i%2)},
		})
	}
	return f
}

// set replaces a service's instances. A nil list removes the service.
func (f *fakeSource) set(service string, list ...consul.Instance) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.index++
	f.since[service] = f.index
	if list == nil {
		delete(f.services, service)
	} else {
		f.services[service] = list
	}
	close(f.changed)
	f.changed = make(chan struct{})
}

// instanceOn returns an instance on the n-th node, modified by edit.
func (f *fakeSource) instanceOn(n int, edit func(i *consul.Instance)) consul.Instance {
	i := consul.Instance{Node: f.nodes[n], Port: 80, Weight: 1}
	if edit != nil {
		edit(&i)
	}
	return i
}

func (f *fakeSource) indexOf(service string) uint64 {
	if f.services[service] == nil {
		return f.index
	}
	return f.since[service]
}

func (f *fakeSource) wait(ctx context.Context, now func() uint64, index uint64) error {
	for {
		f.mu.Lock()
		at := now()
		changed := f.changed
		f.mu.Unlock()
		if at != index {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (f *fakeSource) Datacenter() string { return "peer" }
func (f *fakeSource) Version() string    { return "1.2.3" }
func (f *fakeSource) Ready() error       { return f.why }

func (f *fakeSource) Nodes() ([]consul.Node, uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.reads++
	return slices.Clone(f.nodes), f.index
}

func (f *fakeSource) NodesChanged(ctx context.Context, index uint64) error {
	return f.wait(ctx, func() uint64 { return f.index }, index)
}

func (f *fakeSource) Services() ([]consul.Service, uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.reads++
	var out []consul.Service
	for name, list := range f.services {
		s := consul.Service{Name: name}
		for _, i := range list {
			s.Tags = append(s.Tags, i.Tags...)
		}
		slices.Sort(s.Tags)
		s.Tags = slices.Compact(s.Tags)
		out = append(out, s)
	}
	slices.SortFunc(out, func(a, b consul.Service) int { return len(a.Name) - len(b.Name) })
	return out, f.index
}

func (f *fakeSource) Instances(service string) ([]consul.Instance, uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.reads++
	out := slices.Clone(f.services[service])
	for i := range out {
		out[i].ID = cmp.Or(out[i].ID, service)
		out[i].Service = service
	}
	return out, f.indexOf(service)
}

func (f *fakeSource) InstancesOn(n consul.Node) (out []consul.Instance) {
	services, _ := f.Services()
	for _, s := range services {
		instances, _ := f.Instances(s.Name)
		out = append(out, slices.DeleteFunc(instances, func(i consul.Instance) bool { return i.Node.IP != n.IP })...)
	}
	return out
}

func (f *fakeSource) ServicesChanged(ctx context.Context, service string, index uint64) error {
	return f.wait(ctx, func() uint64 {
		if service == "" {
			return f.index
		}
		return f.indexOf(service)
	}, index)
}

// testResponse is the response to a read.
type testResponse struct {
	status int
	index  uint64
	body   string
	header http.Header
}

func get(t testing.TB, h http.Handler, path string) testResponse {
	t.Helper()
	return getContext(t, t.Context(), h, path)
}

func getContext(t testing.TB, ctx context.Context, h http.Handler, path string) testResponse {
	t.Helper()
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodGet, "/v1/"+path, nil))
	r := testResponse{status: w.Code, body: w.Body.String(), header: w.Header()}
	if w.Code == http.StatusOK {
		var err error
		if r.index, err = strconv.ParseUint(w.Header().Get("X-Consul-Index"), 10, 64); err != nil || r.index == 0 {
			t.Errorf("%s: X-Consul-Index = %q, want a positive number", path, w.Header().Get("X-Consul-Index"))
		}
		if !json.Valid(w.Body.Bytes()) || w.Header().Get("Content-Type") != "application/json" {
			t.Errorf("GET %s returned Content-Type %s and body %q, want valid application/json", path, w.Header().Get("Content-Type"), r.body)
		}
	}
	return r
}

// withIndex returns path as a blocking query on r's index.
func (r testResponse) withIndex(path string) string { return fmt.Sprintf("%s&index=%d", path, r.index) }
