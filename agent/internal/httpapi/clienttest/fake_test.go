package clienttest_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/feed"
	"github.com/peerhq/peer/agent/internal/httpapi"
	"github.com/peerhq/peer/agent/internal/web"
)

// fakeAgent holds the state that the status page shows. Tests set this state directly.
type fakeAgent struct {
	feed *feed.Feed

	mu       sync.Mutex
	status   api.Status
	members  api.Members
	locks    api.Locks
	services api.Services
	shards   api.Shards
	history  api.History
	jobs     api.Jobs
	outages  api.Outages

	historyErr error
}

func newFakeAgent() *fakeAgent {
	a := &fakeAgent{feed: feed.New("this", feed.DefaultCapacity, time.Now)}
	a.status = api.Status{
		AsOf:    time.Date(2026, 11, 24, 12, 0, 0, 0, time.UTC),
		Verdict: api.Verdict{OK: true, Text: "3 of 3 peers alive"},
		Node:    api.StatusNode{Name: "a", Version: "1.0.0", State: "alive", Mode: "agent"},
		Cluster: api.StatusCluster{Size: 3, Alive: 3, HeartbeatLimitMS: 2000},
		Locks:   api.StatusLocks{Backend: api.LockBackend{Kind: "redis", Addr: "127.0.0.1:6379", Up: true}},
	}
	for i, name := range []string{"a", "b", "c"} {
		a.members.Members = append(a.members.Members, api.Member{
			Name: name, Instance: fmt.Sprintf("%016x", i+1), Addr: fmt.Sprintf("10.0.0.%d:7946", i+1),
			Self: name == "a", State: "alive", Eligible: true, Version: "1.0.0",
			Since: a.status.AsOf.Add(-time.Hour), Tags: map[string]string{"zone": "z" + name},
		})
	}
	a.members.Index = 3
	return a
}

// change calls f with the agent's mutex held.
func (a *fakeAgent) change(f func(*fakeAgent)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	f(a)
}

// emit adds a member event and increments the index of the member list.
func (a *fakeAgent) emit(typ api.EventType, text string) {
	a.feed.Add(api.Event{Type: typ, Text: text})
	a.change(func(a *fakeAgent) {
		a.members.Index++
		a.status.Events.Seq++
	})
}

func (a *fakeAgent) setState(name, state string) {
	a.change(func(a *fakeAgent) {
		a.members.Members = slices.Clone(a.members.Members)
		i := slices.IndexFunc(a.members.Members, func(m api.Member) bool { return m.Name == name })
		a.members.Members[i].State = api.State(state)
		a.members.Members[i].Eligible = state == "alive"
	})
}

// toAgent returns an Agent with the methods that the status page calls. Any other call panics.
func toAgent(a *fakeAgent) httpapi.Agent {
	return httpapi.Agent{View: fakeView{agent: a}, Services: fakeServices{agent: a}, Locks: fakeLocks{agent: a}, Feed: a.feed, Elections: fakeElections{agent: a}, History: fakeHistory{agent: a}, Jobs: fakeJobs{a}, Outages: a.recordedOutages}
}

func (a *fakeAgent) recordedOutages() api.Outages {
	a.mu.Lock()
	defer a.mu.Unlock()
	out := a.outages
	out.Outages = slices.Clone(out.Outages)
	return out
}

type fakeView struct {
	httpapi.StateReader
	agent *fakeAgent
}

func (f fakeView) StatusWithoutScan() api.Status { return f.Status(context.Background()) }

func (f fakeView) Status(context.Context) api.Status {
	f.agent.mu.Lock()
	defer f.agent.mu.Unlock()
	return f.agent.status
}

func (f fakeView) Members() api.Members {
	f.agent.mu.Lock()
	defer f.agent.mu.Unlock()
	return f.agent.members
}

// These aliases let a fake embed an interface such as Locks and also define a method named Locks.
// Without them, the embedded field and the method would have the same name.
type (
	servicesPart = httpapi.Services
	locksPart    = httpapi.Locks
	historyPart  = httpapi.History
)

type fakeServices struct {
	servicesPart
	agent *fakeAgent
}

func (f fakeServices) Services() (api.Services, error) {
	f.agent.mu.Lock()
	defer f.agent.mu.Unlock()
	return f.agent.services, nil
}

type fakeLocks struct {
	locksPart
	agent *fakeAgent
}

// Locks expects the locks of the agent to be sorted by name.
func (f fakeLocks) Locks(_ context.Context, after string, limit int) (api.Locks, error) {
	f.agent.mu.Lock()
	defer f.agent.mu.Unlock()
	out := api.Locks{Locks: slices.DeleteFunc(slices.Clone(f.agent.locks.Locks), func(l api.Lock) bool { return l.Name <= after })}
	if len(out.Locks) > limit {
		out.Locks = out.Locks[:limit]
		out.Next = out.Locks[limit-1].Name
	}
	return out, nil
}

type fakeHistory struct {
	historyPart
	agent *fakeAgent
}

func (f fakeHistory) History(context.Context, api.HistoryQuery) (api.History, error) {
	f.agent.mu.Lock()
	defer f.agent.mu.Unlock()
	return f.agent.history, f.agent.historyErr
}

type fakeJobs struct{ agent *fakeAgent }

func (f fakeJobs) Jobs(context.Context) (api.Jobs, error) {
	jobs, _ := f.RecentJobs()
	return jobs, nil
}

func (f fakeJobs) RecentJobs() (api.Jobs, bool) {
	f.agent.mu.Lock()
	defer f.agent.mu.Unlock()
	return f.agent.jobs, true
}

type fakeElections struct {
	httpapi.Elections
	agent *fakeAgent
}

func (fakeElections) SetStates([]api.ShardSet) {}

func (f fakeElections) Shards() (api.Shards, error) {
	f.agent.mu.Lock()
	defer f.agent.mu.Unlock()
	return f.agent.shards, nil
}

// twoServices returns two services: web on members b and c (critical on c), and db on b.
func twoServices() api.Services {
	instance := func(id, node, addr string, port uint16, health string, tags ...string) api.ServiceInstance {
		return api.ServiceInstance{
			ID: id, Node: node, Addr: addr, Port: port, Health: api.ServiceHealth(health), Tags: tags, Weight: 1, State: "alive", Eligible: health == "passing",
			NodeTags: map[string]string{"zone": "z1", "rack.id": "7"},
		}
	}
	return api.Services{Schema: api.SchemaServices, SeenBy: "a", Index: 9, Services: []api.ServiceGroup{
		{Name: "db", Index: 4, Eligible: 1, Instances: []api.ServiceInstance{instance("db-1", "b", "10.0.0.2", 5432, "passing")}},
		{Name: "web", Index: 9, Eligible: 1, Tags: []string{"canary"}, Instances: []api.ServiceInstance{
			instance("web", "b", "10.0.0.2", 8080, "passing", "canary"), instance("web", "c", "fd00::3", 8080, "critical"),
		}},
	}}
}

func (fakeHistory) RecordedElections(context.Context) (web.ElectionIndex, error) { return nil, nil }

func (fakeHistory) ExpectedElections() web.ElectionIndex { return nil }
