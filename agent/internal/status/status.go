// Package status builds an agent's api.Status, with its verdict and its readiness checks, from what the
// agent's components report. It does no I/O and reads no clock.
package status

import (
	"slices"
	"strings"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/absence"
	"github.com/peerhq/peer/agent/internal/catalog"
	"github.com/peerhq/peer/agent/internal/jobs/expected"
	"github.com/peerhq/peer/agent/internal/jobs/suspension"
	"github.com/peerhq/peer/agent/internal/text"
	"github.com/peerhq/peer/cluster"
)

// Inputs is what an agent knows at one moment. Only View is required.
type Inputs struct {
	Now  time.Time // comparable with the times in View and Stats
	AsOf time.Time // the same moment on the wall clock, which may have been set since

	Node  api.StatusNode // Build adds what Self and Stats know
	Self  cluster.Member
	View  *cluster.View
	Stats cluster.Stats

	Catalog   *catalog.State   // nil until the agent has joined
	Absent    absence.Services // the services that went with stopped agents
	Elections api.StatusElections
	ShardSets []api.ShardSet // the elections in gossip; Build sets their states
	InRedis   expected.Snapshot

	Locks    api.StatusLocks
	Events   api.StatusEvents
	Checks   []api.Check
	Warnings []api.Warning // those that follow from none of the other fields
}

// Build returns the status.
func Build(in Inputs) api.Status {
	v, cs := in.View, in.Stats
	s := api.Status{
		Schema: api.SchemaStatus,
		AsOf:   in.AsOf,
		Node:   in.Node,
		Cluster: api.StatusCluster{
			Label: cs.Label, Alive: v.Count(cluster.Alive), Suspect: v.Count(cluster.Suspect),
			Failed: v.Count(cluster.Failed), Left: v.Count(cluster.Left), Draining: v.Draining(),
			HealthScore: cs.HealthScore, Encrypted: cs.Encrypted, KeyFingerprint: cs.KeyFingerprint,
			HeartbeatLimitMS: cs.HeartbeatLimit.Milliseconds(), HeartbeatMaxAgeMS: cs.HeartbeatMax.Milliseconds(),
			Seeds: []api.StatusSeed{}, Unseen: Unseen(cs.Unseen, in.Node.StartedAt), TableEntries: cs.TableEntries,
			Suspicions: cs.Suspicions, Flaps: cs.Flaps, MessagesDropped: cs.MessagesDropped, Stalls: cs.Stalls, StalledMS: cs.StalledFor.Milliseconds(),
		},
		Services:  api.StatusServices{Down: []string{}, Drained: []string{}},
		Locks:     in.Locks,
		Events:    in.Events,
		Elections: in.Elections,
		Checks:    in.Checks,
	}
	s.Node.Instance = in.Self.Instance.String()
	s.Node.Addr = in.Self.Addr.String()
	s.Node.Draining = in.Self.Draining
	s.Node.DrainReason = in.Self.DrainReason
	s.Node.Trouble = api.Cause(cs.Trouble)
	s.Node.DampedMS = cs.Damped.Milliseconds()
	s.Node.LogLinesDropped += cs.LogDropped
	if in.Catalog != nil {
		fillRotation(&s, in.Catalog, in.Absent)
	}
	excuseSuspended(&s, v, in.InRedis.Suspensions)
	s.Expected = api.StatusExpected{Known: len(in.InRedis.Names), Unknown: in.InRedis.Unknown, Unwatched: in.InRedis.Unwatched()}
	s.Expected.Unconfirmed = in.InRedis.Unconfirmed(in.ShardSets)
	s.Warnings = append(warnings(in, s.Node), in.InRedis.Warnings()...)
	s.Cluster.Size = s.Cluster.Alive + s.Cluster.Suspect + s.Cluster.Failed + len(s.Cluster.Unseen)
	for _, seed := range cs.Seeds {
		out := api.StatusSeed{Addr: seed.Addr}
		if !seed.LastOK.IsZero() {
			t := s.AsOf.Add(-in.Now.Sub(seed.LastOK))
			out.LastOKAt = &t
		}
		if seed.Err != nil {
			out.LastError = text.OneLine(seed.Err)
		}
		s.Cluster.Seeds = append(s.Cluster.Seeds, out)
	}
	s.Verdict = verdict(s, in)
	listWork(&s)
	return s
}

// fillRotation sets the number of members in rotation (eligible for load balancing) in s, and
// lists the services that have critical instances, or no instance in rotation.
func fillRotation(s *api.Status, known *catalog.State, absent absence.Services) {
	s.Selector.Eligible = known.Find("").EligibleCount()
	s.Services.Known = len(known.Services)
	for _, service := range known.Services {
		drainedThere, isAbsent := absent[service.Name]
		switch {
		case service.AnyEligible():
			if service.CriticalRatio() > 0 {
				degraded := api.DegradedService{Name: service.Name, Instances: len(service.Endpoints), InRotation: service.InRotationCount()}
				s.Services.Degraded = append(s.Services.Degraded, degraded)
			}
		case service.Drained() && (drainedThere || !isAbsent):
			s.Services.Drained = append(s.Services.Drained, service.Name)
		default:
			s.Services.Down = append(s.Services.Down, service.Name)
		}
	}
	for name, drained := range absent {
		if known.Find(name) != nil {
			continue
		}
		s.Services.Known++
		if drained {
			s.Services.Drained = append(s.Services.Drained, name)
		} else {
			s.Services.Down = append(s.Services.Down, name)
		}
	}
	slices.Sort(s.Services.Drained)
	slices.Sort(s.Services.Down)
}

// excuseSuspended lists the suspensions in s, and removes the stalls and the outages of services that they explain.
func excuseSuspended(s *api.Status, v *cluster.View, suspensions suspension.State) {
	s.Suspensions = suspensions.InForce()
	if len(suspensions.Records) == 0 {
		return
	}
	s.Elections.Stalled = slices.DeleteFunc(slices.Clone(s.Elections.Stalled), func(e api.StalledElection) bool { return suspensions.Excuses(e.Name) })
	isSuspended := map[string]bool{}
	for _, m := range v.Members {
		for _, c := range m.Candidates {
			isSuspended[c.Service] = isSuspended[c.Service] || suspensions.Excuses(c.Election)
		}
	}
	for _, name := range s.Services.Down {
		if isSuspended[name] {
			s.Services.Suspended = append(s.Services.Suspended, name)
		}
	}
	s.Services.Down = slices.DeleteFunc(s.Services.Down, func(name string) bool { return isSuspended[name] })
}

// Unseen converts the members that the agent remembers from an earlier run and has not seen
// since it started. since is the time of that start. Members that had left are omitted, and the
// rest are sorted by name.
func Unseen(remembered []cluster.Remembered, since time.Time) []api.StatusUnseen {
	out := []api.StatusUnseen{}
	for _, r := range remembered {
		if !r.Left {
			out = append(out, api.StatusUnseen{
				Name: r.Name, Instance: r.Instance.String(), Addr: r.Addr.String(), AbsentMS: r.Absent.Milliseconds(), Since: since,
			})
		}
	}
	slices.SortFunc(out, func(a, b api.StatusUnseen) int { return strings.Compare(a.Name, b.Name) })
	return out
}
