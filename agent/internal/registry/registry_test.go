package registry

import (
	"context"
	"io/fs"
	"net"
	"net/netip"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/testkit/seeds"
)

// memFS is a data dir in memory.
type memFS struct {
	mu     sync.Mutex
	files  map[string]string
	err    error // returned by each write
	writes int
}

func (m *memFS) ReadFile(name string) ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	data, ok := m.files[filepath.Base(name)]
	if !ok {
		return nil, fs.ErrNotExist
	}
	return []byte(data), nil
}

func (m *memFS) WriteFile(name string, data []byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.err == nil {
		m.files[filepath.Base(name)] = string(data)
		m.writes++
	}
	return m.err
}

func (m *memFS) Rename(from, to string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.files[filepath.Base(to)] = m.files[filepath.Base(from)]
	delete(m.files, filepath.Base(from))
	return nil
}

func (*memFS) MkdirAll(string) error { return nil }

func (m *memFS) fail(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.err = err
}

func (m *memFS) file(name string) string {
	data, _ := m.ReadFile(name)
	return string(data)
}

func newDisk() *memFS { return &memFS{files: map[string]string{}} }

func refuseDial(context.Context, string, string) (net.Conn, error) { return nil, syscall.ECONNREFUSED }

// openRegistry returns a Registry that is not connected to a cluster.
func openRegistry(t *testing.T, disk *memFS, fixed ...Service) *Registry {
	return openRegistryInBoot(t, "first", disk, fixed...)
}

func openRegistryInBoot(t *testing.T, boot string, disk *memFS, fixed ...Service) *Registry {
	return openRegistryWith(t, Config{Services: fixed, FS: disk, kernelBoot: boot, Replacements: func(cluster.Service) []netip.AddrPort { return nil }})
}

func openRegistryWith(t *testing.T, cfg Config) *Registry {
	cfg.Node = "a"
	cfg.DataDir = "/data"
	cfg.Dial = refuseDial
	cfg.Logger = hclog.NewNullLogger()
	r := Open(cfg)
	done := make(chan struct{})
	ctx, cancel := context.WithCancel(t.Context())
	go func() { defer close(done); r.maintainer.run(ctx) }()
	r.stop = func() { cancel(); <-done }
	t.Cleanup(func() { r.stop(); _ = r.Close() })
	return r
}

func TestWriteIsRetriedAfterFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := newDisk()
		disk.fail(syscall.ENOSPC)
		if stored, err := openRegistry(t, disk).Drain("", api.DrainRequest{Draining: true}); stored || err != nil {
			t.Fatalf("Drain on a full disk = %v, %v; want false (not stored), nil", stored, err)
		}
		time.Sleep(time.Hour)
		disk.fail(nil)
		time.Sleep(31 * time.Second)
		if got := disk.file(stateFileName); !strings.Contains(got, `"drained"`) {
			t.Errorf("state file = %s, want it to contain the drain", got)
		}
	})
}

// Any state that was read can be written and read again.
func FuzzKeptServices(f *testing.F) {
	f.Add(`{"schema":"peer.kept-services/v1","services":[{"name":"web","port":80,"weight":1,"check":{"ttl_ms":1000}}],"draining":["x"]}`)
	seeds.Add(f)
	f.Fuzz(func(t *testing.T, content string) {
		read := func(content string) (int, string) {
			disk := &memFS{files: map[string]string{stateFileName: content}}
			r := Open(Config{DataDir: "/data", FS: disk, Logger: hclog.NewNullLogger(), Dial: refuseDial})
			defer r.Close()
			return len(r.Services()), string(r.file.encode(nil, r.host.Load()))
		}
		n, written := read(content)
		if again, _ := read(written); again != n {
			t.Errorf("state file %q has %d services, but %d after it is rewritten", content, n, again)
		}
	})
}
