package agent

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/diskqueue"
	"github.com/peerhq/peer/agent/internal/doctor"
	"github.com/peerhq/peer/agent/internal/election"
	"github.com/peerhq/peer/agent/internal/text"
	"github.com/peerhq/peer/cluster"
)

// monitor reads the state of the other parts: for the status, readiness, metrics and diagnoses.
type monitor struct {
	cfg      *Config
	endpoint *endpoint
	node     *membership
	locks    *locking
	dns      *dnsEndpoint
	settings *reloader

	doctor    *doctor.Doctor
	elections *election.Monitor
}

func (o *monitor) start() {
	o.elections = election.StartMonitor(o.node.resolver, o.node.cluster.Changed)
	c := doctor.Config{
		Settings: o.cfg.doctorSettings(nil), Version: o.cfg.Version, Cluster: o.node.cluster, Locks: o.locks.client, Status: o.Status, Members: o.node.Members,
		Summary: func() api.Status { return o.status(election.ScanResult{}) }, Dial: o.cfg.Seams.CheckDial,
	}
	if o.cfg.Reload != nil {
		var disk diskqueue.Queue // a separate queue, so that a hung diagnosis delays no reload
		c.RereadSettings = func() doctor.Settings {
			next, err := o.settings.reread(&disk)
			return next.doctorSettings(err)
		}
	}
	o.doctor = doctor.Start(c)
}

func (o *monitor) stop() {
	o.doctor.Stop()
	o.elections.Stop()
}

// report returns this agent's report for the diagnosis of another member, or nil.
func (o *monitor) report() []byte {
	if o.node.phase.Load() != api.PhaseAlive {
		return nil // some parts of the agent do not run yet, or no longer
	}
	return o.doctor.Report()
}

// Status summarises this agent and its cluster. It may scan Redis for plain elections.
func (o *monitor) Status(context.Context) api.Status {
	return o.status(o.plainElections(o.node.cluster.View().Count(cluster.Alive)))
}

// status returns the status, given the plain elections. It does not use Redis.
func (o *monitor) status(plain election.ScanResult) api.Status {
	o.node.registry.Sync()
	v := o.node.cluster.View()
	cs := o.node.cluster.Stats()
	self := o.node.cluster.Self()
	now := time.Now()
	started := o.node.startedAt()
	s := api.Status{
		Schema: api.SchemaStatus,
		AsOf:   o.cfg.Seams.Now().UTC(),
		Node: api.StatusNode{
			Name: o.cfg.Name, Instance: self.Instance.String(), Addr: self.Addr.String(), HTTPAddr: o.endpoint.addr(),
			Version: o.cfg.Version, PID: os.Getpid(), Mode: o.cfg.Mode,
			StartedAt: started, State: o.node.phase.Load().(api.Phase),
			Draining: self.Draining, DrainReason: self.DrainReason,
			Trouble: api.Cause(cs.Trouble), DampedMS: cs.Damped.Milliseconds(), LogLinesDropped: o.logDropped(cs),
		},
		Cluster: api.StatusCluster{
			Label: cs.Label, Alive: v.Count(cluster.Alive), Suspect: v.Count(cluster.Suspect),
			Failed: v.Count(cluster.Failed), Left: v.Count(cluster.Left), Draining: v.Draining(),
			HealthScore: cs.HealthScore, Encrypted: cs.Encrypted, KeyFingerprint: cs.KeyFingerprint,
			HeartbeatLimitMS: cs.HeartbeatLimit.Milliseconds(), HeartbeatMaxAgeMS: cs.HeartbeatMax.Milliseconds(),
			Seeds: []api.StatusSeed{}, Unseen: unseenMembers(cs.Unseen, started), TableEntries: cs.TableEntries,
			Suspicions: cs.Suspicions, Flaps: cs.Flaps, MessagesDropped: cs.MessagesDropped, Stalls: cs.Stalls, StalledMS: cs.StalledFor.Milliseconds(),
		},
		Services: api.StatusServices{Down: []string{}, Drained: []string{}},
		Locks:    o.locks.status(),
		Events:   o.node.feed.Status(),
		Warnings: o.warnings(v, cs),
	}
	if o.node.requireJoined() == nil { // before that, the other members' services are unknown
		o.fillRotation(&s)
		s.Elections = o.elections.Status(plain, v)
	}
	s.Cluster.Size = s.Cluster.Alive + s.Cluster.Suspect + s.Cluster.Failed + len(s.Cluster.Unseen)
	for _, seed := range cs.Seeds {
		out := api.StatusSeed{Addr: seed.Addr}
		if !seed.LastOK.IsZero() {
			t := s.AsOf.Add(-now.Sub(seed.LastOK))
			out.LastOKAt = &t
		}
		if seed.Err != nil {
			out.LastError = text.OneLine(seed.Err)
		}
		s.Cluster.Seeds = append(s.Cluster.Seeds, out)
	}
	s.Checks = o.checkReady(v, cs)
	s.Verdict = verdict(s, v, now)
	return s
}

// fillRotation sets the number of eligible members in s, and lists the services that
// have no instance in rotation.
func (o *monitor) fillRotation(s *api.Status) {
	known := o.node.catalog.State()
	s.Selector.Eligible = known.Find("").EligibleCount()
	s.Services.Known = len(known.Services)
	for _, service := range known.Services {
		switch {
		case service.AnyEligible():
		case service.Drained():
			s.Services.Drained = append(s.Services.Drained, service.Name)
		default:
			s.Services.Down = append(s.Services.Down, service.Name)
		}
	}
}

// unseenMembers converts the remembered members that had not left, sorted by name.
func unseenMembers(remembered []cluster.Remembered, since time.Time) []api.StatusUnseen {
	out := []api.StatusUnseen{}
	for _, r := range remembered {
		if !r.Left {
			out = append(out, api.StatusUnseen{Name: r.Name, Instance: r.Instance.String(), Addr: r.Addr.String(), AbsentMS: r.Absent.Milliseconds(), Since: since})
		}
	}
	slices.SortFunc(out, func(a, b api.StatusUnseen) int { return strings.Compare(a.Name, b.Name) })
	return out
}

// warnings returns the problems that an operator should fix although everything works.
func (o *monitor) warnings(v *cluster.View, cs cluster.Stats) []api.Warning {
	out := []api.Warning{}
	for _, w := range cs.Warnings {
		out = append(out, api.Warning{Code: w.Code, Text: w.Text, Fix: w.Fix})
	}
	out = append(out, o.node.registry.Warnings()...)
	if o.settings.failed.Load() {
		out = append(out, api.Warning{
			Code: "reload_refused", Text: "the last reload was refused: the agent continues with the old settings, and may not start again with the new ones",
			Fix: "`peer reload` says what is wrong with them",
		})
	}
	if n := o.logDropped(cs); n > 0 {
		out = append(out, api.Warning{
			Code: "log_dropped", Text: fmt.Sprintf("%d lines of this agent's log were dropped: the reader of its stderr is too slow, or gone", n),
			Fix: "check the reader of the log (journald, the log driver, the pipe), or log less with log.level",
		})
	}
	for _, m := range v.Members {
		if m.Shadowed {
			out = append(out, api.Warning{
				Code: "conflict", Text: fmt.Sprintf("the member at %s is out of rotation: an earlier live one is called %s too", m.Addr, m.Name),
				Fix: "give one of them another --name and restart it",
			})
		}
	}
	out = append(out, o.doctor.Warnings()...)
	out = append(out, nameCaseWarnings(v)...)
	out = append(out, o.dns.warnings()...)
	if o.cfg.Mode == api.ModeDev {
		out = append(out, api.Warning{
			Code: "dev", Text: "a development cluster: all members and an embedded Redis in one process, all in memory",
			Fix: "run `peer agent` on each host, with --redis for the locks",
		})
	}
	if o.cfg.HTTP.Insecure && o.endpoint.tcp != "" && !isLoopbackAddr(o.endpoint.tcp) {
		out = append(out, api.Warning{
			Code: "http_insecure", Text: "everybody who reaches " + o.endpoint.tcp + " can control this agent",
			Fix: "set http.token_file and http.tls, or listen on 127.0.0.1",
		})
	}
	return out
}

// nameCaseWarnings warns about live members whose names differ only in case.
func nameCaseWarnings(v *cluster.View) (out []api.Warning) {
	first := map[string]string{}
	for _, m := range v.Members {
		if m.State != cluster.Alive && m.State != cluster.Suspect {
			continue
		}
		key := strings.ToLower(m.Name)
		other, ok := first[key]
		if !ok {
			first[key] = m.Name
			continue
		}
		if other != m.Name {
			out = append(out, api.Warning{
				Code: "name_case", Text: fmt.Sprintf("the names of the live members %s and %s differ only in case, which DNS ignores", other, m.Name),
				Fix: "give one of them another --name and restart it",
			})
		}
	}
	return out
}

// logDropped returns how many lines of the log were dropped.
func (o *monitor) logDropped(cs cluster.Stats) uint64 {
	n := cs.LogDropped
	if f := o.cfg.Seams.LogDropped; f != nil {
		n += f()
	}
	return n
}
