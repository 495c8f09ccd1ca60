package paging

import (
	"context"
	"net"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/testcluster"
)

const (
	warmUp  = 2 * time.Minute  // the healthy time that is recorded before a situation starts
	watched = 17 * time.Minute // longer than the longest window of a rule, which is 15 minutes
)

var servicePorts = map[string]int{"web": 8001, "billing": 8002, "payments": 8003, "api": 8004}

// A site is the cluster "east" with its Redis and Prometheus. Its hosts a, b and c each run an instance
// of the services web and billing.
type site struct {
	*testcluster.World
	a, b, c    *host
	redis      *testredis.Simulated
	prometheus *scraper
	ephemeral  bool
	crashes    chan struct{} // close it to make every leader of the election crash

	replication *testredis.Replication // nil without redis.majority_of
	electionTTL time.Duration
}

// record plays a situation, and returns the samples of the wanted metrics.
func record(t *testing.T, sit situation, wanted map[string]bool) recording {
	prometheus := &scraper{monitoring: sit.monitoring, wanted: wanted}
	testcluster.Virtual(t, func(w *testcluster.World) {
		s := &site{World: w, prometheus: prometheus, ephemeral: sit.ephemeral, crashes: make(chan struct{}), electionTTL: defaultTTL}
		s.redis = w.StartRedis().(*testredis.Simulated)
		if sit.majority {
			s.replication = s.redis.Replicate(2)
		}
		s.a = s.startHost("east", "a")
		s.b = s.startHost("east", "b", s.a.Addr())
		s.c = s.startHost("east", "c", s.a.Addr())
		w.Whole([]*testcluster.Node{s.a.Node, s.b.Node, s.c.Node}, time.Minute)
		if sit.majority {
			w.Sleep(jobTTL + time.Minute) // the pause that follows when the setting is first used
		}
		if sit.before != nil {
			sit.before(s)
		}
		w.Sleep(30 * time.Second) // for the first health checks

		var scraping sync.WaitGroup
		scraping.Go(func() { prometheus.run(w.Context(), warmUp+watched) })
		w.Sleep(warmUp + time.Second) // just after a scrape, which is the slowest case
		sit.then(s)
		scraping.Wait()
	})
	return prometheus.samples
}

func (s *site) hosts() []*host { return []*host{s.a, s.b, s.c} }

func (s *site) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// elect starts a candidate on each host. The one on c becomes the leader.
func (s *site) elect() {
	for _, h := range slices.Backward(s.hosts()) {
		h.campaign()
		s.Sleep(time.Second)
	}
	if leader := s.leader(); leader != s.c {
		s.Fatalf("the leader is %s, want c", leader.Name)
	}
}

func (s *site) leader() *host {
	lock, err := s.a.Client().Lock(s.Context(), election)
	if err != nil || lock.Holder == nil {
		s.Fatalf("the election has no leader (error %v)", err)
	}
	return s.hosts()[slices.IndexFunc(s.hosts(), func(h *host) bool { return h.Name == lock.Holder.Node })]
}

// handOver makes the leader step down, by draining its host for a moment.
func (s *site) handOver() {
	old := s.leader()
	s.must(old.Client().Drain(s.Context(), "", "handover"))
	s.Sleep(5 * time.Second)
	s.must(old.Client().Undrain(s.Context(), ""))
	if s.leader() == old {
		s.Fatalf("%s is still the leader after the handover", old.Name)
	}
}

// fillRedis makes the simulated Redis act as one that has reached maxmemory: it refuses commands that
// need memory, except in a script that has already written something.
func (s *site) fillRedis() {
	var mu sync.Mutex
	var writer any // the context of the last script that has written
	s.redis.Mini().Server().SetPreHook(func(c *server.Peer, command string, _ ...string) (refused bool) {
		mu.Lock()
		defer mu.Unlock()
		switch command {
		case "DEL", "HDEL", "ZREM", "ZREMRANGEBYSCORE", "ZPOPMIN", "PEXPIRE":
			writer = c.Ctx
		case "SET", "GETSET", "HSET", "ZADD":
			refused = c.Ctx != writer
		}
		if refused {
			c.WriteError("OOM command not allowed when used memory > 'maxmemory'.")
		}
		return refused
	})
}

// A host is an agent and the programs beside it. In virtual time, the programs lose their sockets
// whenever the agent ends.
type host struct {
	*testcluster.Node
	site           *site
	cluster        string
	servers        map[string]*http.Server // by service
	stopCandidate  func()                  // nil until campaign is called
	crashAnnouncer func()                  // nil until announce is called
}

// startHost starts an agent with instances of web and billing.
func (s *site) startHost(cluster, name string, join ...string) *host {
	h := &host{site: s, cluster: cluster, servers: map[string]*http.Server{}}
	h.Node = s.Start(testcluster.Spec{
		Name: name, Cluster: cluster, Join: join, Redis: true,
		Config: func(c *agent.Config) {
			c.Ephemeral = s.ephemeral
			if s.replication != nil {
				c.Redis.MajorityOf = 3
			}
		},
	})
	if s.prometheus.discovered {
		s.must(h.Client().Register(s.Context(), agentJob, api.Registration{Port: agentPort}))
	}
	h.register("web")
	h.register("billing")
	s.prometheus.addHost(h)
	return h
}

// register starts an instance of a service, and registers it with a health check.
func (h *host) register(service string) {
	h.startServer(service)
	port := servicePorts[service]
	h.site.must(h.Client().Register(h.site.Context(), service, api.Registration{Port: uint16(port), Check: &api.ServiceCheck{TCP: loopback(port)}}))
}

// deregister stops an instance of a service for good.
func (h *host) deregister(service string) {
	h.site.must(h.Client().Deregister(h.site.Context(), service))
	h.stopServer(service)
	delete(h.servers, service)
}

func (h *host) startServer(service string) {
	listener, err := h.Host().ListenContext(h.site.Context(), "tcp", loopback(servicePorts[service]))
	h.site.must(err)
	srv := &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})}
	h.servers[service] = srv
	go srv.Serve(listener)
	h.site.Cleanup(func() { srv.Close() })
}

func (h *host) stopServer(service string) { h.servers[service].Close() }

// boot starts the agent and the servers again.
func (h *host) boot() {
	h.Restart(nil)
	for service := range h.servers {
		h.startServer(service)
	}
}

// connect returns the client of a new program on h, and a function that cuts the program off from
// the agent for ever, as its crash would.
func (h *host) connect() (client *api.Client, crash func()) {
	life, crash := context.WithCancel(h.site.Context())
	client, err := api.NewClient(loopback(agentPort), api.WithDialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
		if life.Err() != nil {
			return nil, net.ErrClosed
		}
		conn, err := h.Dial(ctx, network, addr)
		if err == nil {
			context.AfterFunc(life, func() { conn.Close() })
		}
		return conn, err
	}))
	h.site.must(err)
	h.site.Cleanup(client.Close)
	return client, crash
}

// announce starts a program that announces an instance of a service.
func (h *host) announce(service string) {
	client, crash := h.connect()
	_, err := client.Announce(h.site.Context(), service, api.Registration{Port: uint16(servicePorts[service])})
	h.site.must(err)
	h.crashAnnouncer = crash
}

// campaign starts a candidate of the election.
func (h *host) campaign() {
	client, _ := h.connect()
	stop, err := startCandidate(h.site.Context(), client, h.site.electionTTL, h.site.crashes)
	h.site.must(err)
	h.stopCandidate = sync.OnceFunc(stop)
	h.site.Cleanup(h.stopCandidate)
}

// runJob runs a periodic job under a lock, as `peer lock --expect` does through the agent.
func (h *host) runJob(name string, exitCode int, overdueAfter time.Duration) error {
	ctx := h.site.Context()
	lease, err := h.Client().Acquire(ctx, name, api.LockOptions{})
	if err != nil {
		return err
	}
	report := api.RunReport{Lease: lease.Lease, Kind: "periodic", Outcome: api.RunExited, ExitCode: exitCode, ExpectMS: overdueAfter.Milliseconds()}
	if err := h.Client().RecordRun(ctx, name, report); err != nil {
		return err
	}
	return h.Client().Release(ctx, lease)
}
