//go:build linux

package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const (
	// massLimit is the timeout for converging after each event. The slowest observed run took
	// two minutes, with 300 agents on two cores.
	massLimit = 200 * time.Second
	// costWindow is how long costs are still counted after all agents have converged. Gossip
	// repeats a message for some seconds.
	costWindow = 5 * time.Second
	// retryInterval is the pause before an agent that has not converged is polled again.
	retryInterval = 50 * time.Millisecond
)

// massRows lists the metrics that are reported for each cluster size. A sample's row name includes
// the size, as in cut@200.
var massRows = []row{
	{"grown", "started one after the other → converged", millis},
	{"cut", "cut in halves → noticed by all", millis},
	{"cut-datagrams", "cut: datagrams an agent", pieces},
	{"cut-dials", "cut: TCP dials an agent", pieces},
	{"cut-cpu", "cut: CPU time an agent", millis},
	{"cut-wronged", "cut: own half taken out of rotation, all views", pieces},
	{"heal", "network back → converged", millis},
	{"heal-datagrams", "heal: datagrams an agent", pieces},
	{"heal-dials", "heal: TCP dials an agent", pieces},
	{"heal-cpu", "heal: CPU time an agent", millis},
	{"heal-wronged", "heal: own half taken out of rotation, all views", pieces},
	{"redials", "dials to one failed host, from all", dialsPer},
}

// massRun is the state of one run of the large-cluster benchmark, which the flag -mass selects.
type massRun struct {
	*lab
	net       *splitNetwork
	agents    []*agent
	logOffset map[*agent]int // bytes of each agent's log that removals has already processed
}

// mass runs the large-cluster benchmark. It starts job.Agents agents one after the other,
// partitions them into halves, heals the partition, and switches one host off.
func mass(l *lab) error {
	net, err := newSplitNetwork(l, l.job.Agents)
	if err != nil {
		return err
	}
	m := &massRun{lab: l, net: net, logOffset: map[*agent]int{}}
	if err := m.startAll(); err != nil {
		return err
	}
	if err := m.measureEvent("cut", net.cut, len(m.agents)/2); err != nil {
		return err
	}
	if err := m.measureEvent("heal", l.mend, len(m.agents)); err != nil {
		return err
	}
	if l.job.Dials == 0 {
		return nil
	}
	return m.measureRedials()
}

// startAll starts each agent when the one before it has joined.
func (m *massRun) startAll() error {
	from := time.Now()
	for i, s := range m.net.specs {
		a, err := m.start(s)
		if err != nil {
			return err
		}
		m.agents = append(m.agents, a)
		for !m.hasMembers(i + 1)(a) {
			if time.Since(from) > massLimit {
				return m.reportTime("grown", reached{})
			}
			if err := m.pause(a, pollEvery); err != nil {
				return err
			}
		}
	}
	r, err := m.pollUntil(from, m.agents, m.hasMembers(len(m.agents)))
	if err != nil {
		return err
	}
	if err := m.reportTime("grown", r); err != nil {
		return err
	}
	if err := m.wait(costWindow); err != nil {
		return err
	}
	_, _, err = m.removals() // discard removals during startup, which the partition did not cause
	return err
}

// measureEvent changes the network, and reports the time and the costs until every agent has
// want members in rotation, that is, eligible for selection.
func (m *massRun) measureEvent(id string, change func() error, want int) error {
	before, err := m.costs()
	if err != nil {
		return err
	}
	from := time.Now()
	if err := change(); err != nil {
		return err
	}
	r, err := m.pollUntil(from, m.agents, m.hasMembers(want))
	if err != nil {
		return err
	}
	if err := m.reportTime(id, r); err != nil {
		return err
	}
	if err := m.wait(costWindow); err != nil {
		return err
	}
	after, err := m.costs()
	if err != nil {
		return err
	}
	own, other, err := m.removals()
	if err != nil {
		return err
	}
	// A count of 0 must not come from a log that is incomplete, or has another format.
	if expected := len(m.agents) * (len(m.agents) - want); other < expected {
		return fmt.Errorf("%s: the logs have %d of %d removals of the other half, so they cannot be counted", id, other, expected)
	}
	n := float64(len(m.agents))
	m.reportValue(id+"-datagrams", float64(after.datagrams-before.datagrams)/n)
	m.reportValue(id+"-dials", float64(after.dials-before.dials)/n)
	m.reportValue(id+"-cpu", (after.cpu-before.cpu).Seconds()*1000/n)
	m.reportValue(id+"-wronged", float64(own))
	m.note("%s: CPU time of all agents %v, of the observer %v", id,
		(after.cpu - before.cpu).Round(time.Millisecond), (after.observer - before.observer).Round(time.Millisecond))
	return nil
}

// measureRedials switches a host off, waits until all agents list it as failed, and then reports
// the rate of dials to it.
func (m *massRun) measureRedials() error {
	rest := m.agents[:len(m.agents)-1]
	victim := m.agents[len(m.agents)-1]
	if err := m.net.unplugLast(); err != nil {
		return err
	}
	r, err := m.pollUntil(kill(victim), rest, func(a *agent) bool {
		v, err := a.viewer.view(m.ctx, victim.Name, true)
		return err == nil && v.state(victim.Name, victim.Host) == failed
	})
	if err != nil {
		return err
	}
	if !r.ok {
		return fmt.Errorf("%s is not failed in all views %v after it was switched off", victim.Name, massLimit)
	}
	before, err := m.net.dialsToLast()
	if err != nil {
		return err
	}
	if err := m.wait(m.job.Dials); err != nil {
		return err
	}
	after, err := m.net.dialsToLast()
	if err != nil {
		return err
	}
	m.reportValue("redials", float64(after-before)/m.job.Dials.Seconds())
	return nil
}

// hasMembers returns a predicate that reports whether an agent has n members in rotation.
func (m *massRun) hasMembers(n int) func(*agent) bool {
	return func(a *agent) bool {
		got, err := a.viewer.count(m.ctx)
		return err == nil && got == n
	}
}

// pollUntil waits until cond is true for all agents, or massLimit has passed. Unlike lab.until it
// polls one agent at a time until that agent satisfies cond, so that polling hundreds of agents
// does not dominate the load. It returns the time at the end of a pass over all agents, once the
// next pass has confirmed that cond still holds.
func (m *massRun) pollUntil(from time.Time, agents []*agent, cond func(*agent) bool) (reached, error) {
	var last time.Duration
	for {
		waited := false
		for _, a := range agents {
			for !cond(a) {
				waited = true
				if time.Since(from) > massLimit {
					return reached{}, nil
				}
				if err := m.pause(a, retryInterval); err != nil {
					return reached{}, err
				}
			}
		}
		if !waited && last > 0 {
			return reached{all: last, ok: true}, nil
		}
		last = time.Since(from)
	}
}

// pause waits for d before a is polled again. It returns an error if a's process has ended.
func (m *massRun) pause(a *agent, d time.Duration) error {
	if !a.running() {
		return fmt.Errorf("%s has ended: -keep keeps its log", a.Name)
	}
	return m.wait(d)
}

// reportTime reports the convergence time of an event. It returns an error after a timeout,
// because the next event would start from the wrong state.
func (m *massRun) reportTime(id string, r reached) error {
	m.reached(massRow(id, m.job.Agents), r, massLimit)
	if !r.ok {
		return fmt.Errorf("%s: not finished after %v; members in rotation, by view: %v", id, massLimit, m.sizes(m.agents))
	}
	m.note("%s: %s", id, millis.show(r.all.Seconds()*1000))
	return nil
}

func (m *massRun) reportValue(id string, v float64) {
	m.report(sample{Row: massRow(id, m.job.Agents), Value: v})
}

func massRow(id string, agents int) string { return id + "@" + strconv.Itoa(agents) }

// costs contains the cumulative resource use of a run.
type costs struct {
	datagrams, dials int
	cpu, observer    time.Duration // CPU time of all agents, and of this process
}

func (m *massRun) costs() (c costs, err error) {
	for _, a := range m.agents {
		cpu, err := a.cpu()
		if err != nil {
			return c, err
		}
		c.cpu += cpu
	}
	var self syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &self); err != nil {
		return c, fmt.Errorf("read own CPU time: %w", err)
	}
	c.observer = time.Duration(self.Utime.Nano() + self.Stime.Nano())
	c.datagrams, c.dials, err = m.net.sent()
	return c, err
}

// removals counts how often, since the last call, an agent has taken a member of its own
// half out of rotation (a false positive), and how often a member of the other half.
func (m *massRun) removals() (own, other int, err error) {
	for _, a := range m.agents {
		b, err := os.ReadFile(a.logFile)
		if err != nil {
			return 0, 0, fmt.Errorf("read log: %w", err)
		}
		log := string(b[:strings.LastIndexByte(string(b), '\n')+1])
		if strings.Contains(log[m.logOffset[a]:], "log lines dropped") {
			m.note("%s has dropped lines of its log: removals may be missing", a.Name)
		}
		for _, name := range removed(m.product, log, m.logOffset[a]) {
			if m.net.half[name] == m.net.half[a.Name] {
				own++
			} else {
				other++
			}
		}
		m.logOffset[a] = len(log)
	}
	return own, other, nil
}

// removed parses an agent's log, and returns a member's name for each time that the member leaves
// the rotation at or after the byte offset. Suspect followed by failed counts once.
func removed(p product, log string, offset int) (names []string) {
	change := regexp.MustCompile(p.change())
	out := map[string]bool{}
	for line := range strings.Lines(log) {
		if match := change.FindStringSubmatch(line); match != nil {
			name := match[1]
			isOut := !strings.Contains(line, p.aliveMark())
			if isOut && !out[name] && offset <= 0 {
				names = append(names, name)
			}
			out[name] = isOut
		}
		offset -= len(line)
	}
	return names
}

// measureMass runs the benchmark for each cluster size, alternating between the products. It
// returns the number of failed runs.
func measureMass(ctx context.Context, s settings, b binaries, dir string, t *table) int {
	failed := 0
	for _, n := range s.mass {
		for run := range s.slow {
			for _, p := range s.products {
				j := s.job
				j.Scenario = "mass"
				j.Product = p
				j.Binary = b.of(p)
				j.Agents = n
				j.Env = []string{"GOMAXPROCS=1"} // the agents share the cores
				j.Limit = 5*massLimit + j.Dials
				j.Dir = filepath.Join(dir, fmt.Sprintf("mass-%s-%d-%d", p, n, run))
				if ctx.Err() == nil {
					failed += do(ctx, s, []job{j}, false, t)
				}
			}
		}
	}
	return failed
}

// massLines returns a table with a line for each size and figure.
func (t *table) massLines(sizes []int) [][]string {
	lines := [][]string{{"agents", "", "ours", "serf", "serf / ours"}}
	for _, n := range sizes {
		for _, r := range massRows {
			if f := t.of[massRow(r.id, n)]; len(f) > 0 {
				lines = append(lines, []string{strconv.Itoa(n), r.title, f["ours"].cell(r.unit), f["serf"].cell(r.unit), ratio(f["ours"], f["serf"])})
			}
		}
	}
	return lines
}

// sizes returns how many each agent sees alive.
func (l *lab) sizes(agents []*agent) []int {
	var out []int
	for _, a := range agents {
		v, err := a.viewer.view(l.ctx, "", true)
		n := 0
		for _, m := range v {
			if m.State == alive {
				n++
			}
		}
		if err != nil {
			n = -1
		}
		out = append(out, n)
	}
	return out
}
