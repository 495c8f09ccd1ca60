package cli

import (
	"context"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/elector"
	"github.com/peerhq/peer/internal/app/elector/rules"
	"github.com/peerhq/peer/internal/app/jobs/recorder"
	"github.com/peerhq/peer/internal/ledger"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/testcluster"
)

// A site has three agents, Redis and the candidates of two elections, in virtual time.
type site struct {
	*testcluster.World
	nodes   []*testcluster.Node
	history *recorder.Recorder
	stop    map[string]func() // by "ELECTION on NODE"
	crash   chan struct{}     // once it is closed, every worker fails at once
	leaders sync.Map          // the node on which the worker of each election runs
	ports   []net.Listener    // the targets of db's health check
	clients []*lockclient.Client
}

func startSite(w *testcluster.World) *site {
	s := &site{World: w, history: recorder.New(), stop: map[string]func(){}, crash: make(chan struct{})}
	w.StartRedis()
	var seeds []string
	for i := range 3 {
		s.nodes = append(s.nodes, w.Start(testcluster.Spec{Name: fmt.Sprint("p", i), Redis: true, Join: seeds}))
		seeds = []string{s.nodes[0].Addr()}
	}
	w.Whole(s.nodes, 10*time.Second)
	for _, n := range s.nodes[:2] {
		port, err := n.Host().ListenContext(s.Context(), "tcp", "127.0.0.1:9000")
		s.must(err)
		s.ports = append(s.ports, port)
		s.campaign(n, "db", "redis://"+w.Redis.Addr())
		s.campaign(n, "cron", "redis://"+w.Redis.Addr())
		w.Sleep(15 * time.Second)
	}
	return s
}

func (s *site) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *site) connect(n *testcluster.Node, url string) *lockclient.Client {
	locks, err := lockclient.Start(lockclient.Config{URL: url, Node: n.Name, Dial: n.Dial})
	s.must(err)
	s.clients = append(s.clients, locks)
	return locks
}

// campaign starts a candidate as `peer elect --restart` does, with a goroutine for its COMMAND.
func (s *site) campaign(n *testcluster.Node, name, redisURL string) {
	locks := s.connect(n, redisURL)
	redis := elector.NewRedis(locks)
	cfg := elector.Config{
		Name: name, ID: elector.NewID(), Locker: redis, Publisher: redis,
		Retryable: lockclient.Temporary, DescribeError: error.Error, Notify: func(elector.Note) {},
	}
	cfg.Run = func(ctx context.Context, term elector.Term) elector.Result {
		s.leaders.Store(name, n.Name)
		defer s.leaders.Delete(name)
		run := s.history.Begin(ledger.KindLeader, recorder.ToRedis(locks, name, "", term.Lock.Fence()))
		defer run.Submit()
		select {
		case <-s.crash:
			run.End(api.RunReport{Outcome: api.RunExited, ExitCode: 1})
			return elector.Result{Outcome: rules.Failed, Reason: "exit 1"}
		case <-ctx.Done():
		}
		if err := term.Lock.Err(); err != nil {
			run.End(recorder.LostReport(err))
			return elector.Result{Outcome: rules.Lost, Reason: err.Error()}
		}
		run.End(api.RunReport{Outcome: api.RunYielded, Reason: context.Cause(ctx).Error()})
		return elector.Result{Outcome: rules.Stopped}
	}
	candidacy := api.Candidacy{ID: cfg.ID, State: &api.CandidateState{}}
	if name == "db" {
		candidacy.Service = &api.ElectedService{Name: name, Port: 9000, Check: "tcp://127.0.0.1:9000"}
		cfg.Service = true
	}
	campaign, err := n.Client().Stand(s.Context(), name, candidacy)
	s.must(err)
	cfg.Announcer = campaign
	candidate, err := elector.Start(s.Context(), cfg)
	s.must(err)
	s.stop[name+" on "+n.Name] = sync.OnceFunc(func() {
		candidate.Stop(nil)
		<-candidate.Done()
	})
}

func (s *site) leaderOf(election string) string {
	node, _ := s.leaders.Load(election)
	return fmt.Sprint(node)
}

func (s *site) closePorts() {
	for _, port := range s.ports {
		port.Close()
	}
}

func (s *site) close() {
	for _, stop := range s.stop {
		stop()
	}
	s.history.Close(time.Minute)
	for _, locks := range s.clients {
		locks.Close()
	}
	s.closePorts()
}
