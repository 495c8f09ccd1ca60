// Package absence keeps track of the hosts whose agent has stopped, and of the services that went
// with them.
//
// A service stays with a stopped host until that host returns or is forgotten, or until the service
// is in rotation on another host, whose instance is then the last one. Ephemeral hosts are ignored.
//
// Members do not pass on the records of stopped agents. A Tracker therefore stores what it has seen,
// and an agent that first joins after the stop does not know those services.
package absence

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent/internal/catalog"
	"github.com/peerhq/peer/agent/internal/sidefile"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/base/retry"
)

// samplePause combines changes that come together.
const samplePause = time.Second

// Cluster is the part of [cluster.Cluster] that a Tracker follows.
type Cluster interface {
	View() *cluster.View
	Stats() cluster.Stats
	Changed(ctx context.Context, index uint64) error
}

// Config connects a Tracker to its agent.
type Config struct {
	Cluster Cluster
	DataDir string     // if empty, nothing is stored
	FS      cluster.FS // default: the disk
	Logger  hclog.Logger
}

// Services has the names of services that went with stopped agents. A value says whether an operator
// had drained all of that service's instances there.
type Services map[string]bool

func (s Services) add(name string, drained bool) {
	othersDrained, known := s[name]
	s[name] = drained && (othersDrained || !known)
}

// A Tracker follows the members of a cluster. It is safe for concurrent use.
type Tracker struct {
	cluster Cluster
	file    *sidefile.File[map[cluster.Instance]Services]
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu        sync.Mutex
	viewIndex uint64
	stopped   map[cluster.Instance]stoppedAgent
}

type stoppedAgent struct {
	services    Services
	memberIndex uint64 // the Member.Index that services comes from; 0 if it comes from the file
}

// Open reads what the previous agent has stored.
func Open(cfg Config) *Tracker {
	file, stored := sidefile.Open[map[cluster.Instance]Services](sidefile.Config{
		Dir: cfg.DataDir, Name: "absent.json", Schema: "peer.absent/v1", FS: cfg.FS, Logger: cfg.Logger,
	})
	t := &Tracker{cluster: cfg.Cluster, file: file, stopped: map[cluster.Instance]stoppedAgent{}}
	for id, services := range stored {
		t.stopped[id] = stoppedAgent{services: services}
	}
	return t
}

// Start follows the cluster until Stop or Kill is called.
func (t *Tracker) Start() {
	ctx, cancel := context.WithCancel(context.Background())
	t.cancel = cancel
	t.running.Go(func() {
		for retry.Sleep(ctx, samplePause) {
			index, stored := t.store()
			if stored {
				_ = t.cluster.Changed(ctx, index) // it fails only when the agent stops
			}
		}
	})
}

// Stop stops t, and stores what it knows.
func (t *Tracker) Stop() {
	t.Kill()
	t.store()
}

// Kill stops t without a final write.
func (t *Tracker) Kill() {
	t.cancel()
	t.running.Wait()
}

// Services returns the services that went with stopped agents. unseen comes from cluster.Stats.
func (t *Tracker) Services(v *cluster.View, unseen []cluster.Remembered) Services {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.update(v)
	out := Services{}
	for _, h := range absentHosts(v, unseen, time.Now()) {
		for name, drained := range t.stopped[h.instance].services {
			out.add(name, drained)
		}
	}
	return out
}

// store writes the file, and returns the Index of the View that it reflects.
func (t *Tracker) store() (index uint64, ok bool) {
	stats := t.cluster.Stats() // first, because a member moves from Unseen to the View
	v := t.cluster.View()
	_, err := t.file.Store(t.prune(v, stats))
	return v.Index, err == nil
}

// prune drops the agents that have been replaced or forgotten, and returns the services of the others.
func (t *Tracker) prune(v *cluster.View, stats cluster.Stats) (out map[cluster.Instance]Services) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.update(v)
	absent := map[cluster.Instance]bool{}
	for _, h := range absentHosts(v, stats.Unseen, time.Now()) {
		absent[h.instance] = true
	}
	viewIsComplete := stats.Joined && v.Index == t.viewIndex
	for id, agent := range t.stopped {
		switch {
		case viewIsComplete && !absent[id]:
			delete(t.stopped, id)
		case len(agent.services) == 0:
		case out == nil:
			out = map[cluster.Instance]Services{id: maps.Clone(agent.services)}
		default:
			out[id] = maps.Clone(agent.services)
		}
	}
	return out
}

// update applies v, unless it has seen a newer View. The caller holds t.mu.
func (t *Tracker) update(v *cluster.View) {
	if v.Index <= t.viewIndex {
		return
	}
	t.viewIndex = v.Index
	for i := range v.Members {
		m := &v.Members[i]
		agent, known := t.stopped[m.Instance]
		recordMayBeNewer := agent.memberIndex != 0 && agent.memberIndex != m.Index // it can arrive after the news of the stop
		switch {
		case !isAbsent(m):
			delete(t.stopped, m.Instance)
		case !known || recordMayBeNewer:
			t.stopped[m.Instance] = stoppedAgent{servicesOf(m), m.Index}
		}
	}
	inRotation := sync.OnceValue(func() map[string]bool { return servicesInRotation(v) })
	for _, agent := range t.stopped {
		maps.DeleteFunc(agent.services, func(name string, _ bool) bool { return inRotation()[name] })
	}
}

func servicesOf(m *cluster.Member) Services {
	out := Services{}
	for _, s := range m.Services {
		draining, _ := (&catalog.Endpoint{Member: *m, Service: s}).Draining()
		onlyEjected := s.Failing && !m.Draining // by outlier detection
		out.add(s.Name, draining && !onlyEjected)
	}
	return out
}

func servicesInRotation(v *cluster.View) map[string]bool {
	out := map[string]bool{}
	for _, m := range v.Members {
		for _, s := range m.Services {
			if !out[s.Name] && (&catalog.Endpoint{Member: m, Service: s}).Eligible() {
				out[s.Name] = true
			}
		}
	}
	return out
}
