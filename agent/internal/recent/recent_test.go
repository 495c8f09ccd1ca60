package recent_test

import (
	"context"
	"fmt"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/catalog"
	"github.com/peerhq/peer/agent/internal/recent"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/base/retry"
	"github.com/peerhq/peer/internal/testkit/memfs"
)

// host is a cluster of one member, with a disk that counts its writes.
type host struct {
	memfs.FS
	writes   atomic.Int64
	state    atomic.Pointer[catalog.State]
	settling bool
	latency  time.Duration // of each write
}

func newHost(t *testing.T, services ...cluster.Service) *host {
	h := &host{}
	if err := h.MkdirAll("/data"); err != nil {
		t.Fatal(err)
	}
	h.run(services...)
	return h
}

func (h *host) run(services ...cluster.Service) {
	state := &catalog.State{}
	for _, s := range services {
		e := &catalog.Endpoint{Member: cluster.Member{State: cluster.Alive, Tags: map[string]string{"zone": "a"}}, Service: s}
		state.Services = append(state.Services, &catalog.Service{Name: s.Name, Endpoints: []*catalog.Endpoint{e}})
	}
	h.state.Store(state)
}

func (h *host) open() *recent.Tracker {
	return recent.Open(recent.Config{DataDir: "/data", FS: h, Logger: hclog.NewNullLogger()})
}

func (h *host) start() *recent.Tracker {
	tracker := h.open()
	tracker.Start(h)
	return tracker
}

func (h *host) WriteFile(name string, data []byte) error {
	h.writes.Add(1)
	time.Sleep(h.latency)
	return h.FS.WriteFile(name, data)
}

func (h *host) State() *catalog.State { return h.state.Load() }
func (h *host) Settling() bool        { return h.settling }

func (h *host) ServicesChanged(ctx context.Context, _ string, _ uint64) error {
	retry.Sleep(ctx, time.Second)
	return nil
}

func TestOnlyServicesInRotationBeforeRestartAreExpectedBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var manyTags []string
		for i := range 100 {
			manyTags = append(manyTags, fmt.Sprint(i))
		}
		h := newHost(t,
			cluster.Service{Name: "web", Tags: []string{"v1"}},
			cluster.Service{Name: "drained", Draining: true},
			cluster.Service{Name: "sharded", Tags: manyTags})
		h.start().Stop()
		h.run()
		h.start().Stop() // a second restart, before anything has returned
		for _, tt := range []struct {
			query api.NextQuery
			want  bool
		}{
			{api.NextQuery{Service: "web", ServiceTags: []string{"v1"}, Tags: map[string]string{"zone": "a"}}, true},
			{api.NextQuery{Service: "web", ServiceTags: []string{"v1", "v2"}}, false},
			{api.NextQuery{Service: "web", Tags: map[string]string{"zone": "b"}}, false},
			{api.NextQuery{Service: "drained"}, false},
			{api.NextQuery{Service: "sharded", ServiceTags: []string{"99"}}, true},
		} {
			if got := h.open().MayReturn(tt.query); got != tt.want {
				t.Errorf("MayReturn(%+v) = %v, want %v", tt.query, got, tt.want)
			}
		}
	})
}

func TestEveryServiceIsExpectedBackIfRotationFileIsInvalid(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for content, want := range map[string]bool{
			`{"schema":"peer.rotation/v1","services":{"web":[]}}`: false,
			`{"schema":"peer.rotation/v1","services":{}}`:         false,
			`{"schema":"peer.rotation/v1","services":{"web":7}}`:  true,
			`{"schema":"peer.rotation/v2","services":{}}`:         true,
			`{"schema":"peer.rotation/v1"}`:                       true,
			`{"schema":"peer.rot`:                                 true,
			``:                                                    true,
		} {
			h := newHost(t)
			if err := h.WriteFile("/data/rotation.json", []byte(content)); err != nil {
				t.Fatal(err)
			}
			if got := h.open().MayReturn(api.NextQuery{Service: "db"}); got != want {
				t.Errorf("with the file %#q, MayReturn(db) = %v, want %v", content, got, want)
			}
		}
	})
}

// The first agent after an upgrade stops before its instances have returned.
func TestAgentStoppedDuringStartupDoesNotCreateRotationFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t)
		h.settling = true
		h.start().Stop()
		if !h.open().MayReturn(api.NextQuery{Service: "web"}) {
			t.Error("MayReturn(web) = false, want true")
		}
	})
}

func TestRotationFileWritesAreRateLimited(t *testing.T) {
	for name, tt := range map[string]struct {
		at        func(second int) cluster.Service
		maxWrites int64
	}{
		"steady service":       {func(int) cluster.Service { return cluster.Service{Name: "web"} }, 1},
		"flapping service":     {func(s int) cluster.Service { return cluster.Service{Name: "web", Draining: s%40 > 20} }, 1},
		"new tag every second": {func(s int) cluster.Service { return cluster.Service{Name: "web", Tags: []string{fmt.Sprint(s)}} }, 70},
		"new tag every 10s":    {func(s int) cluster.Service { return cluster.Service{Name: "web", Tags: []string{fmt.Sprint(s / 10)}} }, 70},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newHost(t)
				defer h.start().Kill()
				for second := range 3600 {
					h.run(tt.at(second))
					time.Sleep(time.Second)
				}
				if got := h.writes.Load(); got < 1 || got > tt.maxWrites {
					t.Errorf("writes in an hour = %d, want 1 to %d", got, tt.maxWrites)
				}
			})
		})
	}
}

func TestHungDiskBarelyDelaysStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t)
		h.latency = time.Hour
		tracker := h.start()
		start := time.Now()
		tracker.Stop()
		if took := time.Since(start); took != 250*time.Millisecond {
			t.Errorf("Stop took %v, want 250ms", took)
		}
		time.Sleep(time.Hour)
	})
}

func TestFilesOfReleasesAreRead(t *testing.T) {
	paths, _ := filepath.Glob("../../../testcluster/compat/testdata/*/agent/data/rotation.json")
	if len(paths) == 0 {
		t.Fatal("found no release's rotation.json")
	}
	synctest.Test(t, func(t *testing.T) { // so that a slow disk causes no timeout
		for _, path := range paths {
			tracker := recent.Open(recent.Config{DataDir: filepath.Dir(path), Logger: hclog.NewNullLogger()})
			for tag, want := range map[string]bool{"v1": true, "canary": false} {
				q := api.NextQuery{Service: "web", ServiceTags: []string{tag}, Tags: map[string]string{"role": "web"}}
				if got := tracker.MayReturn(q); got != want {
					t.Errorf("%s: MayReturn(web with the tag %s) = %v, want %v", path, tag, got, want)
				}
			}
		}
	})
}

func TestLocalRotationFilesOfReleasesAreRead(t *testing.T) {
	paths, _ := filepath.Glob("../../../testcluster/compat/testdata/*/agent/data/local-rotation.json")
	if len(paths) == 0 {
		t.Fatal("found no release's local-rotation.json")
	}
	synctest.Test(t, func(t *testing.T) { // so that a slow disk causes no timeout
		for _, path := range paths {
			tracker := recent.Open(recent.Config{DataDir: filepath.Dir(path), Logger: hclog.NewNullLogger()})
			// Without the file, every instance of web would count as having been in rotation.
			for id, want := range map[string]bool{"web": true, "web-3": false} {
				if got := tracker.WasInRotation(cluster.Service{Name: "web", ID: id}); got != want {
					t.Errorf("%s: WasInRotation(%s) = %v, want %v", path, id, got, want)
				}
			}
		}
	})
}
