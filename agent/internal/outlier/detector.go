// Package outlier ejects instances that fail their callers although their host is alive and
// their checks pass. To eject an instance is to take it out of load balancing for a while. A single
// caller cannot tell whether the instance or the caller's own network is at fault, so the
// results of many callers are combined.
//
// Each agent counts the results of the callers on its host, and sends them once a second to
// the agent of the instance. There an [Evaluator] combines them.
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
	// State returns the current index of the cluster's services.
	State func() *catalog.State
	// SetEjected is called each second with the services of this host that must be out of rotation,
	// as a map from service key (the ID of the instance on this host) to reason. Services that are
	// not in the map return to rotation.
	SetEjected func(map[string]string)
	Logger     hclog.Logger
}

// Detector exchanges request results with other agents, and ejects failing instances on this
// host. It is safe for concurrent use, and runs one goroutine from Start to Stop.
type Detector struct {
	cfg  Config
	stop func()

	countsMu sync.Mutex
	counts   map[string]map[*catalog.Endpoint]Count // local callers' results in this second, by service name

	evaluatorsMu sync.Mutex
	evaluators   map[string]*Evaluator // one for each local instance, by service key
}

// New returns a Detector. It records results at once, but sends and evaluates them only after
// Start.
func New(cfg Config) *Detector { return &Detector{cfg: cfg, evaluators: map[string]*Evaluator{}} }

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
			d.cfg.SetEjected(d.evaluate())
		}
	})
}

// Stop stops the goroutine and waits for it.
func (d *Detector) Stop() { d.stop() }

// send takes the results of local requests to one service, by instance. It sends the agent of
// each instance a Report with the results of that instance, and the sum of all others.
func (d *Detector) send(counts map[*catalog.Endpoint]Count) {
	var total Count
	for _, n := range counts {
		total.add(n)
	}
	for e, n := range counts {
		r := Report{Key: e.Service.Key(), Instance: n, Others: Count{Requests: total.Requests - n.Requests, Failed: total.Failed - n.Failed}}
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

// record passes a report from the agent with the ID from to the Evaluator of the local instance.
// It drops reports from unknown members and about services that do not run here.
func (d *Detector) record(from cluster.Instance, r Report) {
	known := slices.ContainsFunc(d.cfg.Cluster.View().Members, func(m cluster.Member) bool { return m.Instance == from && m.Live() })
	if !known || serviceOf(d.cfg.Cluster.Self(), r.Key) == "" {
		return
	}
	d.evaluatorsMu.Lock()
	defer d.evaluatorsMu.Unlock()
	if d.evaluators[r.Key] == nil {
		d.evaluators[r.Key] = &Evaluator{}
	}
	if err := d.evaluators[r.Key].Record(from.String(), r); err != nil {
		d.cfg.Logger.Debug("ignoring invalid request results", "err", err)
	}
}

// evaluate advances each Evaluator by one second. It returns the ejected services of this host, as
// a map from service key to reason.
func (d *Detector) evaluate() map[string]string {
	self := d.cfg.Cluster.Self()
	ejected := map[string]string{}
	d.evaluatorsMu.Lock()
	idle := len(d.evaluators) == 0
	d.evaluatorsMu.Unlock()
	if idle {
		return nil
	}
	state := d.cfg.State() // may block, so it must not run under the lock that Receive needs
	d.evaluatorsMu.Lock()
	defer d.evaluatorsMu.Unlock()
	for key, evaluator := range d.evaluators {
		if name := serviceOf(self, key); name == "" {
			delete(d.evaluators, key)
		} else if why := evaluator.Tick(canEject(state.Find(name), self.Instance, key)); why != "" {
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
