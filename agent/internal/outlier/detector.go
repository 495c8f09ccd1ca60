// Package outlier ejects instances that fail their callers although their host is alive and
// their checks pass. One caller cannot tell whether the instance or its own connection is at
// fault, but many can.
//
// Each agent counts the results of the callers on its host, and sends them once a second to
// the agent of the instance. There a [Judge] combines them.
package outlier

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent/internal/catalog"
	"github.com/peerhq/peer/cluster"
)

// Config configures a Detector.
type Config struct {
	Cluster *cluster.Cluster
	State   func() *catalog.State
	// Eject is called each second with the services of this host that must be out of rotation,
	// as a map from service key to reason.
	Eject  func(map[string]string)
	Logger hclog.Logger
}

// Detector exchanges request results with other agents, and ejects failing instances on this
// host. It is safe for concurrent use, and runs one goroutine from Start to Stop.
type Detector struct {
	cfg  Config
	stop func()

	countsMu sync.Mutex
	counts   map[string]map[*catalog.Endpoint]Count // local callers' results in this second, by service name

	judgesMu sync.Mutex
	judges   map[string]*Judge // one for each local instance, by service key
}

// New returns a Detector that collects results.
func New(cfg Config) *Detector { return &Detector{cfg: cfg, judges: map[string]*Judge{}} }

// Start starts the goroutine that sends results and evaluates the local instances each second.
func (d *Detector) Start() {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	d.stop = func() {
		cancel()
		wg.Wait()
	}
	wg.Go(func() {
		for tick := time.Tick(time.Second); ; {
			select {
			case <-ctx.Done():
				return
			case <-tick:
			}
			for _, counts := range d.takeCounts() {
				d.send(counts)
			}
			d.cfg.Eject(d.evaluate())
		}
	})
}

// Stop stops the goroutine and waits for it.
func (d *Detector) Stop() { d.stop() }

// send sends the results of this host's callers of one service to the agent of each instance.
func (d *Detector) send(counts map[*catalog.Endpoint]Count) {
	var all Count
	for _, n := range counts {
		all.add(n)
	}
	for e, n := range counts {
		r := Report{Key: e.Service.Key(), Here: n, Others: Count{Requests: all.Requests - n.Requests, Failed: all.Failed - n.Failed}}
		if e.Member.Self {
			d.record(e.Member.Instance, r)
			continue
		}
		body, err := json.Marshal(r)
		if err == nil {
			err = d.cfg.Cluster.Tell(e.Member, body)
		}
		if err != nil {
			d.cfg.Logger.Debug("failed to send request results to the instance's agent; dropping them", "member", e.Member.Name, "err", err)
		}
	}
}

// Receive handles a message from another agent. It ignores messages that are not a Report.
func (d *Detector) Receive(from cluster.Instance, body []byte) {
	var r Report
	if json.Unmarshal(body, &r) == nil {
		d.record(from, r)
	}
}

// record passes a report to the judge of its service. It drops reports from unknown members
// and about services that do not run here.
func (d *Detector) record(from cluster.Instance, r Report) {
	known := slices.ContainsFunc(d.cfg.Cluster.View().Members, func(m cluster.Member) bool { return m.Instance == from && m.Live() })
	if !known || serviceOf(d.cfg.Cluster.Self(), r.Key) == "" {
		return
	}
	d.judgesMu.Lock()
	defer d.judgesMu.Unlock()
	if d.judges[r.Key] == nil {
		d.judges[r.Key] = &Judge{}
	}
	if err := d.judges[r.Key].Hear(from.String(), r); err != nil {
		d.cfg.Logger.Debug("ignoring invalid request results", "err", err)
	}
}

// evaluate advances each Judge by one second. It returns the ejected services of this host, as
// a map from service key to reason.
func (d *Detector) evaluate() map[string]string {
	self := d.cfg.Cluster.Self()
	ejected := map[string]string{}
	d.judgesMu.Lock()
	idle := len(d.judges) == 0
	d.judgesMu.Unlock()
	if idle {
		return nil
	}
	state := d.cfg.State() // may block, so it must not run under the lock that Receive needs
	d.judgesMu.Lock()
	defer d.judgesMu.Unlock()
	for key, j := range d.judges {
		if name := serviceOf(self, key); name == "" {
			delete(d.judges, key)
		} else if why := j.Tick(canEject(state.Find(name), self.Instance, key)); why != "" {
			ejected[key] = why
		}
	}
	return ejected
}

// serviceOf returns the name of m's service with that key, or "".
func serviceOf(m cluster.Member, key string) string {
	if i := slices.IndexFunc(m.Services, func(s cluster.Service) bool { return s.Key() == key }); i >= 0 {
		return m.Services[i].Name
	}
	return ""
}
