package catalog_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/election"
	"github.com/peerhq/peer/cluster"
)

// memberChanges are the steps of TestInstanceOfStoppedAgentIsLastResortDuringGracePeriod.
var memberChanges = map[string]func(*cluster.Member){
	"stop":        setState(cluster.Left, cluster.CauseLeft),
	"crash":       setState(cluster.Failed, cluster.CauseCrashed),
	"silent":      setState(cluster.Suspect, cluster.CauseOverdue),
	"refuse":      setState(cluster.Suspect, cluster.CauseUnreachable),
	"damp":        setState(cluster.Suspect, cluster.CauseDamped),
	"unreachable": setState(cluster.Failed, cluster.CauseUnreachable),
	"start": func(m *cluster.Member) {
		*m = cluster.Member{Name: m.Name, Addr: m.Addr, Instance: m.Instance + 1, State: cluster.Alive}
	},
	"passing":    setServices(cluster.Service{Name: "web", Port: 80}),
	"critical":   setServices(cluster.Service{Name: "web", Port: 80, Health: "critical"}),
	"drain":      setServices(cluster.Service{Name: "web", Port: 80, Health: "critical", Draining: true}),
	"new-id":     setServices(cluster.Service{Name: "web", ID: "other", Port: 80}),
	"deregister": setServices(),
	"lead":       func(m *cluster.Member) { lead(m, 7) },
	"resign": func(m *cluster.Member) {
		m.Services = nil
		m.Candidates = []cluster.Candidate{{Election: "web", Service: "web", Port: 80}}
	},
	"own-shard": func(m *cluster.Member) {
		m.Services = []cluster.Service{{Name: "web", ID: "web/0", Port: 80, Meta: map[string]string{"shard": "0", "fence": "7"}}}
		m.Candidates = []cluster.Candidate{{Election: "web", Service: "web", Port: 80, Shards: 1, Owned: []cluster.Claim{{Fence: 7}}}}
	},
	"drain-host": func(m *cluster.Member) { m.Draining = true },
	"ephemeral":  func(m *cluster.Member) { m.Ephemeral = true },
	"move":       func(m *cluster.Member) { m.Addr = netip.MustParseAddrPort("10.9.9.9:7946") },
	"rename":     func(m *cluster.Member) { m.Name = "c" },
}

func lead(m *cluster.Member, fence uint64) {
	c := cluster.Candidate{Election: "web", Service: "web", Port: 80, Owned: []cluster.Claim{{Fence: fence}}}
	m.Candidates = []cluster.Candidate{c}
	m.Services = []cluster.Service{{Name: "web", ID: election.InstanceID(c, 0), Port: 80, Meta: map[string]string{"shard": "0", "fence": fmt.Sprint(fence)}}}
}

func setState(state cluster.State, cause cluster.Cause) func(*cluster.Member) {
	return func(m *cluster.Member) {
		m.State = state
		m.Cause = cause
		m.Since = time.Now()
	}
}

func setServices(services ...cluster.Service) func(*cluster.Member) {
	return func(m *cluster.Member) { m.Services = services }
}

// Each case applies a sequence of changes to the member that runs the only instance of web, and
// gives the expected tier. Changes joined by "+" arrive in the same View.
func TestInstanceOfStoppedAgentIsLastResortDuringGracePeriod(t *testing.T) {
	const grace, live, none = api.TierLastResort, api.TierLive, api.Tier("")
	for steps, want := range map[string]api.Tier{
		"stop 4999ms":                          grace,
		"stop 5s":                              none,
		"crash":                                grace,
		"start":                                grace,
		"refuse 200ms crash":                   grace,
		"damp stop":                            grace,
		"stop start critical":                  grace,
		"stop 3s start critical 2s":            none,
		"stop start passing":                   live,
		"stop start new-id":                    live,
		"stop start passing critical":          none,
		"stop start drain":                     none,
		"stop start drain-host":                none,
		"stop start+move":                      none,
		"start+rename":                         none,
		"crash 2s start critical crash 2s":     grace,
		"crash 2s start critical crash 3s":     none,
		"crash 3s start passing stop 4s start": grace,
		"drain-host+stop":                      none,
		"deregister+stop":                      none,
		"critical crash":                       none,
		"ephemeral stop":                       none,
		"own-shard stop":                       none,
		"lead stop":                            grace,
		"lead stop 5s":                         none,
		"lead drain-host stop":                 grace,
		"lead stop start lead":                 live,
		"lead stop resign":                     none,
		"stop deregister":                      none,
		"lead resign+stop":                     none,
		"unreachable":                          none,
		"silent crash":                         none,
		"silent start":                         none,
		"refuse 10s crash":                     none,
	} {
		t.Run(steps, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newFakeCluster()
				idle := w.catalog() // not queried until the end
				followed := w.catalog()
				var list api.ServiceGroup
				m := cluster.Member{Name: "b", Addr: netip.MustParseAddrPort("10.0.0.2:7946")}
				for step := range strings.FieldsSeq("start+passing " + steps) {
					if d, err := time.ParseDuration(step); err == nil {
						time.Sleep(d)
					} else {
						for name := range strings.SplitSeq(step, "+") {
							memberChanges[name](&m)
						}
						m.Index = w.view.Index + 1
						w.view = &cluster.View{Index: m.Index, Members: []cluster.Member{m}}
						idle.Observe(w.view)
					}
					list = reread(t, followed, "web", list)
				}
				got := none
				if next, err := idle.Next(api.NextQuery{Service: "web"}); err == nil {
					got = next.Peers[0].Tier
				}
				if got != want {
					t.Errorf("tier of the instance selected by Next = %q, want %q", got, want)
				}
				marked := slices.ContainsFunc(list.Instances, func(i api.ServiceInstance) bool {
					return i.AgentRestarting && i.Damped && i.Eligible && i.State == api.State(m.State)
				})
				if marked != (want == grace) || len(list.Instances) > 1 {
					t.Errorf("instances = %+v, want at most one, marked as restarting only during the grace period", list.Instances)
				}
			})
		})
	}
}

// A damped host is known to be up, so it is preferred to one whose agent has stopped.
func TestFlappingHostIsPreferredToRestartingHost(t *testing.T) {
	w := newDampedCluster()
	c := w.catalog()
	c.Observe(w.view)
	a := w.members[1]
	a.State = cluster.Left
	w.set(a)
	w.publish()
	next, err := c.Next(api.NextQuery{Service: "web", Count: 2})
	if err != nil || len(next.Peers) != 1 || next.Peers[0].Name != "b" {
		t.Errorf(`Next = %+v, %v; want only the flapping host "b"`, next.Peers, err)
	}
}

// The successor's claim ends the window of the former leader, even before the successor is healthy.
func TestRestartingLeaderIsNeverListedBesideItsSuccessor(t *testing.T) {
	for _, health := range []string{"passing", "critical"} {
		synctest.Test(t, func(t *testing.T) {
			w := newFakeCluster()
			c := w.catalog()
			former := cluster.Member{Name: "b", Instance: 1, State: cluster.Alive}
			successor := cluster.Member{Name: "c", Instance: 2, State: cluster.Alive}
			listedAfter := func(change func()) (nodes []string) {
				change()
				former.Index = w.view.Index + 1
				successor.Index = former.Index
				w.view = &cluster.View{Index: former.Index, Members: []cluster.Member{former, successor}}
				c.Observe(w.view)
				for _, instance := range reread(t, c, "web", api.ServiceGroup{}).Instances {
					nodes = append(nodes, instance.Node)
				}
				return nodes
			}
			listedAfter(func() { lead(&former, 7) })
			if got := listedAfter(func() { memberChanges["stop"](&former) }); !slices.Equal(got, []string{"b"}) {
				t.Errorf("while the leader's agent restarts, the instances are on %v, want b", got)
			}
			got := listedAfter(func() {
				lead(&successor, 8)
				successor.Services[0].Health = health
			})
			if !slices.Equal(got, []string{"c"}) {
				t.Errorf("with a %s successor, the instances are on %v, want only c", health, got)
			}
		})
	}
}
