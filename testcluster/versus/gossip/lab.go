//go:build linux

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"
)

// job is what one worker does: one scenario with one product, in namespaces of
// its own.
type job struct {
	Scenario string
	Product  string
	Binary   string
	Dir      string // for logs and data; the caller deletes it
	Key      string
	Debug    bool
	Env      []string // the agents' environment
	Nice     int      // added to the niceness of every process
	Rounds   int
	Agents   int           // cluster size, for scenarios that vary it
	Idle     time.Duration // how long an idle cluster is watched
	Dials    time.Duration // how long the dials to a failed host are counted
	Limit    time.Duration // timeout for the whole job
}

// lab runs a scenario's agents and collects its results.
type lab struct {
	ctx     context.Context
	job     job
	product product
	hosts   map[string]*host // by address; empty if the scenario uses loopback

	mu     sync.Mutex
	agents []*agent // all that were started
	out    *json.Encoder
}

// sample is one figure of one row.
type sample struct {
	Row   string
	Value float64 // in the row's unit
	Never bool    // the event had not happened when Value elapsed
	Note  string  `json:",omitempty"` // a progress message; Row is empty if this is set
}

func newLab(ctx context.Context, j job, out io.Writer) (*lab, error) {
	l := &lab{ctx: ctx, job: j, hosts: map[string]*host{}, out: json.NewEncoder(out)}
	switch j.Product {
	case "ours":
		l.product = peerAgent{j.Binary, j.Dir}
	case "serf":
		l.product = serfAgent{j.Binary, j.Dir}
	case "bare":
		l.product = bareAgent{j.Binary}
	default:
		return nil, fmt.Errorf("no product %q", j.Product)
	}
	return l, nil
}

// report hands one sample to the table.
func (l *lab) report(s sample) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.out.Encode(s); err != nil {
		panic(fmt.Errorf("report: %w", err)) // the parent process has exited
	}
}

// took reports how long something took, in milliseconds.
func (l *lab) took(row string, d time.Duration) {
	l.report(sample{Row: row, Value: float64(d) / float64(time.Millisecond)})
}

// reached reports when a condition became true on all agents, or that it never did.
func (l *lab) reached(row string, r reached, limit time.Duration) {
	if r.ok {
		l.took(row, r.all)
		return
	}
	l.report(sample{Row: row, Value: float64(limit) / float64(time.Millisecond), Never: true})
}

// note reports a progress message.
func (l *lab) note(format string, args ...any) {
	l.report(sample{Note: fmt.Sprintf(format, args...)})
}

// wait sleeps for d, or until the job is cancelled.
func (l *lab) wait(d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-l.ctx.Done():
		return context.Cause(l.ctx)
	}
}

// address returns the address of agent i, or its second address if it has moved.
func address(i int, moved bool) string {
	if moved {
		return fmt.Sprintf("127.%d.2.%d", i/250, i%250+1)
	}
	return fmt.Sprintf("127.%d.1.%d", i/250, i%250+1)
}

func agentName(i int) string { return fmt.Sprintf("n%02d", i+1) }

// whole starts n agents, with the first as the seed, and waits until the cluster has converged.
func (l *lab) whole(n int, data bool) ([]*agent, error) { return l.wholeOf(specs(n), data) }

func specs(n int) (specs []spec) {
	for i := range n {
		s := spec{Name: agentName(i), Host: address(i, false)}
		if i > 0 {
			s.Seed = address(0, false)
		}
		specs = append(specs, s)
	}
	return specs
}

func (l *lab) wholeOf(specs []spec, data bool) ([]*agent, error) {
	var out []*agent
	for _, s := range specs {
		if data {
			s.Data = filepath.Join(l.job.Dir, s.Name)
			if err := os.MkdirAll(s.Data, 0o700); err != nil {
				return nil, fmt.Errorf("make data directory: %w", err)
			}
		}
		a, err := l.start(s)
		if err != nil {
			return nil, err
		}
		out = append(out, a)
	}
	if err := l.settle(out); err != nil {
		return nil, err
	}
	return out, nil
}

// settle waits until the agents have converged, and then a little longer, so that their startup
// does not affect the next measurement.
func (l *lab) settle(agents []*agent) error {
	const limit = 90 * time.Second
	if r := l.until(time.Now(), limit, agents, allAlive(agents...)); !r.ok {
		for _, a := range agents {
			v, err := a.viewer.view(l.ctx, "", true)
			others := slices.DeleteFunc(v, func(m seen) bool { return m.State == alive })
			l.note("%s sees %d alive, and %v (err %v)", a.Name, len(v)-len(others), others, err)
		}
		return fmt.Errorf("%d agents are not whole after %v: %d see everybody", len(agents), limit, r.holds)
	}
	return l.wait(time.Second)
}

// restart starts a once more, with the same settings.
func (l *lab) restart(a *agent) (*agent, error) { return l.start(a.spec) }

// kill ends agents at one instant, as kill -9 does, and returns when that was.
func kill(agents ...*agent) time.Time {
	at := time.Now()
	for _, a := range agents {
		a.signal(syscall.SIGKILL)
	}
	return at
}

// without returns the agents that are not excluded.
func without(agents []*agent, some ...*agent) []*agent {
	return slices.DeleteFunc(slices.Clone(agents), func(a *agent) bool { return slices.Contains(some, a) })
}

// victims picks n of agents at random, never the first, which is the seed.
func victims(agents []*agent, n int) []*agent {
	rest := slices.Clone(agents[1:])
	rand.Shuffle(len(rest), func(i, j int) { rest[i], rest[j] = rest[j], rest[i] })
	return rest[:n]
}
