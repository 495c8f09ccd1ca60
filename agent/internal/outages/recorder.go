// Package outages records when this agent saw each member out of rotation, and its blind spots: the
// times in which it was itself stopped, down, paused or cut off.
//
// A Recorder only follows the cluster's events, and no decision depends on it. It blames no member
// for a blind spot, and marks the times that it could not see as inexact. It keeps 30 days of history,
// within fixed bounds, in a file of the data directory. Losing that file loses only the history.
//
// history.go has the rules for the members' outages, blind.go those for blind spots, retention.go the
// bounds, and stored.go the file's format. None of them does any I/O.
package outages

import (
	"context"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/sidefile"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/base/retry"
)

const (
	// samplePause combines changes that come together.
	samplePause = time.Second
	// pausePerOutage is the wait after a write, for each outage in the file. That limits writing to
	// about 20 kB/s.
	pausePerOutage = 10 * time.Millisecond
	// touchEvery is how often the file is written without a change. After a crash of this agent, its
	// blind spot may start that much too early.
	touchEvery = 10 * time.Minute
)

// Cluster is the part of [cluster.Cluster] that a Recorder reads.
type Cluster interface {
	View() *cluster.View
	Stats() cluster.Stats
}

// Config connects a Recorder to its agent.
type Config struct {
	Name    string     // of this member
	DataDir string     // if empty, nothing is stored
	FS      cluster.FS // default: the disk
	Now     func() time.Time
	Logger  hclog.Logger
}

// A Recorder is safe for concurrent use.
type Recorder struct {
	now      func() time.Time
	boot     string
	rebooted bool
	file     *sidefile.File[stored]
	wake     chan struct{}
	cancel   context.CancelFunc
	running  sync.WaitGroup

	mu        sync.Mutex
	history   *history
	viewIndex uint64 // of the last View whose events have all been observed
}

// Open reads what the previous agent has stored.
func Open(cfg Config) *Recorder {
	file, old := sidefile.Open[stored](sidefile.Config{Dir: cfg.DataDir, Name: fileName, Schema: fileSchema, FS: cfg.FS, Logger: cfg.Logger})
	r := &Recorder{now: cfg.Now, boot: bootID(), file: file, wake: make(chan struct{}, 1), history: newHistory(cfg.Name, cfg.Now())}
	if old.Name == cfg.Name { // otherwise there is no file, or it came with a machine image
		r.rebooted = old.Boot != "" && r.boot != "" && old.Boot != r.boot
		r.history.restore(old, r.rebooted)
	}
	return r
}

// bootID returns a text that changes whenever the host starts, or "" outside Linux.
func bootID() string {
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return strings.TrimSpace(string(id))
}

// Rebooted reports whether this host has booted since the previous agent ran.
func (r *Recorder) Rebooted() bool { return r.rebooted }

// Observe records the event e. v is the newest View.
func (r *Recorder) Observe(e cluster.Event, v *cluster.View) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.history.observe(e, r.wallTime(e.Member.Since))
	if e.Seq == v.Index {
		r.viewIndex = v.Index
		r.history.checkAlone(v, e.At)
	}
	if r.history.changed || len(r.history.open) > 0 || r.history.alone != nil {
		select {
		case r.wake <- struct{}{}:
		default:
		}
	}
}

// wallTime converts t by its age, so that a clock that was set after the agent's start does not matter.
func (r *Recorder) wallTime(t time.Time) time.Time { return r.now().Add(-time.Since(t)) }

// OutSince returns when m, which is not alive, dropped out of rotation.
func (r *Recorder) OutSince(m cluster.Member) time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	if o := r.history.open[m.Name]; o != nil && o.Instance == m.Instance.String() {
		return o.Start
	}
	return r.wallTime(m.Since)
}

// Outages returns the history. The caller owns the result.
func (r *Recorder) Outages() api.Outages {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.history.report(r.now())
}

// Start stores the history until Stop or Kill is called.
func (r *Recorder) Start(c Cluster) {
	ctx, cancel := context.WithCancel(context.Background())
	r.cancel = cancel
	r.running.Go(func() { r.run(ctx, c) })
}

func (r *Recorder) run(ctx context.Context, c Cluster) {
	var mayWriteAt, mustWriteAt time.Time
	for retry.Sleep(ctx, samplePause) {
		settled, changed := r.reconcile(c)
		due := changed || !time.Now().Before(mustWriteAt)
		if due && !time.Now().Before(mayWriteAt) {
			mayWriteAt = time.Now().Add(time.Duration(r.store(false)) * pausePerOutage)
			mustWriteAt = time.Now().Add(touchEvery)
			due = false
		}
		if due || !settled {
			continue
		}
		select {
		case <-r.wake:
		case <-time.After(time.Until(mustWriteAt)):
		case <-ctx.Done():
		}
	}
}

// reconcile records what no event reports. It reports whether only a new event can change the history,
// and whether the file is out of date.
func (r *Recorder) reconcile(c Cluster) (settled, changed bool) {
	unseen := c.Stats().Unseen // first, because a member moves from Unseen to the View
	v := c.View()
	r.mu.Lock()
	defer r.mu.Unlock()
	if v.Index == r.viewIndex {
		settled = r.history.reconcile(v, unseen, r.now())
	}
	return settled, r.history.changed
}

// store writes the file, and returns the number of outages in it.
func (r *Recorder) store(stopped bool) int {
	r.mu.Lock()
	s := r.history.toStored(r.now())
	r.history.changed = false
	r.mu.Unlock()
	s.Boot = r.boot
	s.Stopped = stopped
	_, _ = r.file.Store(s) // the agent already warns about a data directory that it cannot use
	return len(s.Outages)
}

// Stop stops r, and stores what it knows.
func (r *Recorder) Stop() {
	r.Kill()
	r.store(true)
}

// Kill stops r without a final write.
func (r *Recorder) Kill() {
	r.cancel()
	r.running.Wait()
}
