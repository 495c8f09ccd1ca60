//go:build unix

package watch

import (
	"slices"
	"sync"
	"time"

	"github.com/peerhq/peer/agent/api"
)

// restartTime is how long a server may take to stop after COMMAND has returned, and then to come
// back. After 30 seconds, the default check has declared a stopped server critical anyway.
const restartTime = 30 * time.Second

// promptWarnings is how often an instance on another host can get a warning before it counts as
// restarted by COMMAND. Two allow for a rollout and its rollback.
const promptWarnings = 2

// A warningDamper keeps a COMMAND that restarts the watched service from triggering itself for
// ever. A restart closes the server's port, which gives the instance a short warning.
//
// The damper hides a new warning, by listing the instance as still passing, until the warning has
// lasted restartTime. It does so only during a run or soon after one, and only on evidence of a loop:
//
//   - An instance on this host gets a warning during a run, or a second warning after one. The other
//     hosts presumably run the same COMMAND, so new warnings of all instances are hidden until the
//     service is quiet.
//   - An instance on another host gets warnings repeatedly. Only its own warnings are hidden.
//
// Merely skipping the run would not do. A COMMAND that saw the warning while it ran for another
// reason would have to run again when the warning ends, and that keeps the loop going.
type warningDamper struct {
	splay   time.Duration
	deliver func(api.ServiceGroup) error

	mu           sync.Mutex
	latest       api.ServiceGroup
	instances    map[instanceKey]dampedInstance
	timer        *time.Timer // delivers the next hidden warning
	running      bool
	runTime      time.Duration       // of the last run
	lastActive   time.Time           // the end of the last run, or of a restart that followed it
	restartsSelf bool                // COMMAND seems to have restarted a local instance since the service was last quiet
	warnings     map[instanceKey]int // new warnings since the service was last quiet
}

type instanceKey struct{ node, id string }

type dampedInstance struct {
	health      api.ServiceHealth // as the agent reports it
	hiddenUntil time.Time
}

func newWarningDamper(splay time.Duration, deliver func(api.ServiceGroup) error) *warningDamper {
	return &warningDamper{splay: splay, deliver: deliver, warnings: map[instanceKey]int{}}
}

// beginRun records that COMMAND is running, until end is called.
func (d *warningDamper) beginRun() (end func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	began := time.Now()
	d.resetIfQuiet(began)
	d.running = true
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.running = false
		d.runTime = time.Since(began)
		d.lastActive = time.Now()
	}
}

// resetIfQuiet forgets the evidence of a loop once no more restarts are expected. The next host may
// first wait for its splay, and under a lock its run starts only when the previous one has ended.
func (d *warningDamper) resetIfQuiet(now time.Time) (quiet bool) {
	if d.running || now.Sub(d.lastActive) < d.splay+d.runTime+restartTime {
		return false
	}
	d.restartsSelf = false
	clear(d.warnings)
	return true
}

// put delivers a snapshot at once, without its hidden warnings.
func (d *warningDamper) put(g api.ServiceGroup) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := time.Now()
	quiet := d.resetIfQuiet(now)
	instances := make(map[instanceKey]dampedInstance, len(g.Instances))
	for _, inst := range g.Instances {
		key := instanceKey{inst.Node, inst.ID}
		old := d.instances[key]
		if old.health == inst.Health {
			instances[key] = old
			continue
		}
		state := dampedInstance{health: inst.Health}
		if !quiet && old.health == api.HealthPassing && inst.Health == api.HealthWarning {
			d.warnings[key]++
			// After a run, the first local warning may just as well be a crash or a deployment.
			stoppedByRun := inst.Self && d.running
			stoppedAgain := inst.Self && d.warnings[key] > 1
			if stoppedByRun || d.restartsSelf || d.warnings[key] > promptWarnings {
				state.hiddenUntil = now.Add(restartTime)
			}
			d.restartsSelf = d.restartsSelf || stoppedByRun || stoppedAgain
		}
		if d.restartsSelf {
			d.lastActive = now
		}
		instances[key] = state
	}
	d.latest = g
	d.latest.Instances = slices.Clone(g.Instances)
	d.instances = instances
	return d.deliverLatest()
}

// deliverLatest delivers the latest snapshot now, and again when a hidden warning is due.
func (d *warningDamper) deliverLatest() error {
	g := d.latest
	g.Instances = slices.Clone(g.Instances)
	var waits []time.Duration
	for i, inst := range g.Instances {
		if wait := time.Until(d.instances[instanceKey{inst.Node, inst.ID}].hiddenUntil); wait > 0 {
			g.Instances[i].Health = api.HealthPassing
			g.Instances[i].HealthCause = ""
			waits = append(waits, wait)
		}
	}
	if d.timer != nil {
		d.timer.Stop()
	}
	if len(waits) > 0 {
		d.timer = time.AfterFunc(slices.Min(waits), func() {
			d.mu.Lock()
			defer d.mu.Unlock()
			_ = d.deliverLatest() // put has already returned any error in this snapshot
		})
	}
	return d.deliver(g)
}

// stop cancels the delivery of hidden warnings.
func (d *warningDamper) stop() {
	d.mu.Lock()
	defer d.mu.Unlock()
	clear(d.instances)
	if d.timer != nil {
		d.timer.Stop()
	}
}
