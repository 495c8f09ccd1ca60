package robustness

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/base/retry"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/testcluster"
	"github.com/peerhq/peer/testcluster/redishosts"
)

// The ports of the leader's service, and of the first shard's.
const leaderPort, shardPort = 5432, 9000

// A cluster is three hosts that run Redis, Sentinel, an agent and the work.
type cluster struct {
	*recorder
	lan      *redishosts.Cluster
	hosts    []*host
	isLone   bool
	hasCrowd bool
	ctx      context.Context
	tasks    sync.WaitGroup
}

// startCluster returns once the work is running. r decides which of it goes through the agents.
func startCluster(t *testing.T, plan Plan, r *rand.Rand) *cluster {
	lan := redishosts.New(t)
	ctx, cancel := context.WithCancel(context.Background())
	c := &cluster{recorder: newRecorder(t), lan: lan, isLone: plan.Lone, ctx: ctx}
	c.hasCrowd = !plan.TwoHolders && !plan.AgentOnly
	programs := t.TempDir()
	witness := filepath.Join(programs, "witness")
	t.Cleanup(func() {
		cancel()
		for _, h := range c.hosts {
			h.powerOff()
		}
		c.tasks.Wait()
	})
	if out, err := exec.Command("go", "build", "-o", programs, "./witness", "./crowd").CombinedOutput(); err != nil {
		t.Fatalf("build the witnesses: %v\n%s", err, out)
	}
	for _, h := range lan.Hosts {
		c.hosts = append(c.hosts, &host{Host: h, recorder: c.recorder, ctx: ctx, tasks: &c.tasks, disabled: map[string]int{}})
	}
	if plan.Lone {
		c.startLoneRedis()
	} else {
		c.startRedis(plan)
	}
	for _, h := range c.hosts {
		c.startAgent(h, plan)
		c.startWork(h, witness, plan, r)
		if c.hasCrowd {
			c.startCrowd(h, filepath.Join(programs, "crowd"))
		}
	}
	c.tasks.Go(c.observe)
	// Each host must win the polled lock once. That is left to chance, and one minute is not always enough.
	if problem := await(3*time.Minute, time.Second, func() string { return c.idleWork(0) }); problem != "" {
		t.Fatal("before any fault,", problem)
	}
	for _, h := range c.hosts {
		c.startScheduledJobs(h, witness, plan, r)
	}
	return c
}

func every(pause time.Duration) func() time.Duration { return func() time.Duration { return pause } }

func (c *cluster) startRedis(plan Plan) {
	diskless := "repl-diskless-sync yes"
	if plan.DiskSync {
		diskless = "repl-diskless-sync no"
	}
	for _, h := range c.hosts {
		h.Install(redishosts.Password, diskless)
		for name, port := range map[string]string{"redis": redishosts.Redis, "sentinel": redishosts.Sentinel} {
			h.supervise(unit{name: name, args: append(h.ServerArgs(port), "--logfile", "")}, every(100*time.Millisecond))
		}
		h.AwaitServers()
	}
	c.lan.SetUp()
	for _, h := range c.hosts {
		_, err := h.Do(redishosts.Sentinel, "SENTINEL", "SET", redishosts.Name,
			"down-after-milliseconds", DownAfter.Milliseconds(), "failover-timeout", FailoverTimeout.Milliseconds())
		if err != nil {
			c.t.Fatal(err)
		}
	}
}

func (c *cluster) startLoneRedis() {
	server := c.hosts[0]
	for _, h := range c.hosts {
		h.Install(redishosts.Password, "bind * -::*", "requirepass "+redishosts.Password, "save 5 1")
		h.Write("peer.yaml", fmt.Sprintf("redis:\n  url: redis://%s\n  password_file: %s\n", server.IP, h.Path("redis.key")))
	}
	server.supervise(unit{name: "redis", args: append(server.ServerArgs(redishosts.Redis), "--logfile", "")}, every(100*time.Millisecond))
}

func (c *cluster) startAgent(h *host, plan Plan) {
	settings, err := os.ReadFile(h.Path("peer.yaml"))
	if err != nil {
		c.t.Fatal(err)
	}
	if plan.TwoHolders {
		settings = append(settings, "  allow_two_holders: true\n"...)
	}
	var seeds []string
	for _, other := range c.hosts {
		seeds = append(seeds, other.IP)
	}
	h.Write("gossip.key", strings.Repeat("A", 42)+"E=\n")
	h.Write("peer.yaml", fmt.Sprintf("%sname: %s\njoin: [%s]\nencrypt_file: %s\ndata_dir: %s\nhttp: {socket: %s}\n",
		settings, h.Name, strings.Join(seeds, ", "), h.Path("gossip.key"), h.Path("state"), h.Path("peer.sock")))
	h.supervise(unit{name: "agent", args: []string{c.binaryOf(h), "agent"}}, every(time.Second))
	testenv.Eventually(c.t, "the agent on "+h.Name+" responds", func() bool { return h.Peer("members").Run() == nil })
}

// binaryOf returns the peer of h, which is the last release if PEER_TEST_OLD_HOSTS lists h.
func (c *cluster) binaryOf(h *host) string {
	if slices.Contains(strings.Split(os.Getenv("PEER_TEST_OLD_HOSTS"), ","), h.Name) {
		return testcluster.LastRelease().Binary(c.t)
	}
	return testenv.Binary(c.t)
}

func (c *cluster) startWork(h *host, witness string, plan Plan, r *rand.Rand) {
	viaAgent := "PEER_HTTP_ADDR=unix://" + h.Path("peer.sock") // a command that is given an agent takes its lock there
	command := func(name, peerArgs, witnessArgs string) unit {
		u := unit{name: name, args: slices.Concat(
			[]string{c.binaryOf(h)}, strings.Fields(peerArgs), []string{"--", witness, c.dir, h.Name}, strings.Fields(witnessArgs))}
		u.env = []string{fmt.Sprint("WITNESS_OBEDIENT=", plan.Obedient)}
		if r.IntN(2) == 0 || plan.AgentOnly || name == Private {
			u.env = append(u.env, viaAgent)
			h.logf(h.Name, "%s goes through the agent", name)
		}
		return u
	}
	leader := command(Leader, fmt.Sprintf("elect --restart --ttl %v --stop-timeout 2s --service db --port %d %s", TTL, leaderPort, Leader), "24h 1 0")
	leader.env = append(leader.env, "PEER_PORT="+strconv.Itoa(leaderPort))
	h.supervise(leader, every(time.Second))
	shards := fmt.Sprintf("elect --restart --ttl %v --stop-timeout 5s --shards %d --service mail --port %d %s", TTL, len(ShardLocks()), shardPort, Shards)
	h.supervise(command(Shards, shards, "24h 1 0"), every(time.Second))

	irregularly := func() time.Duration { return time.Second + rand.N(2*time.Second) }
	h.supervise(command(Queued, fmt.Sprintf("lock --ttl %v %s", TTL, Queued), "3s 1 0"), irregularly)
	h.supervise(command(Polled, fmt.Sprintf("lock --ttl %v --wait 0 %s", TTL, Polled), "3s 1 0"), irregularly)
	h.supervise(command(Semaphore, fmt.Sprintf("lock --ttl %v --slots %d %s", TTL, SemaphoreSlots, Semaphore), fmt.Sprint("3s ", SemaphoreSlots, " 0")), irregularly)
	h.supervise(command(Private, fmt.Sprintf("lock --ttl %v --wait 0 %s/%s", PrivateTTL, Private, h.Name), "0s 1 0"), irregularly)

	job := fmt.Sprintf("job --at-least %v --ttl %v --connect-wait 4s %s", JobAtLeast, TTL, Job)
	h.schedule(command(Job, job, fmt.Sprint(JobTime, " 1")), time.Duration(slices.Index(Hosts, h.Name))*JobTime)
	h.supervise(unit{
		name: Python, args: []string{"python3", "-B", "testdata/holder.py", c.dir, h.Name, fmt.Sprint(TTL.Seconds())},
		env: []string{viaAgent, "PYTHONPATH=../../agent/api/python"},
	}, every(time.Second))
	h.supervise(unit{
		name: Node, args: []string{"node", "testdata/holder.cjs", c.dir, h.Name, fmt.Sprint(TTL.Milliseconds())}, env: []string{viaAgent},
	}, every(time.Second))
}

func (c *cluster) startCrowd(h *host, program string) {
	url := c.lan.URL()
	if c.isLone {
		url = "redis://" + c.hosts[0].IP
	}
	h.supervise(unit{name: Crowd, args: []string{program, c.dir, h.Name, url, h.Path("redis.key"), TTL.String()}}, every(time.Second))
}

// startScheduledJobs starts each job at its next turn, and records the warnings of h's agent.
func (c *cluster) startScheduledJobs(h *host, witness string, plan Plan, r *rand.Rand) {
	socket := "unix://" + h.Path("peer.sock")
	for _, job := range ScheduledJobs {
		u := unit{name: job.Name, env: []string{fmt.Sprint("WITNESS_OBEDIENT=", plan.Obedient), fmt.Sprint("WITNESS_FAILS=", job.Attempts > 1)}}
		// The host's name is among the arguments, as it often is in a real job.
		u.args = []string{
			c.binaryOf(h), "job", "--expect=* * * * *", fmt.Sprint("--ttl=", TTL), "--connect-wait=4s", fmt.Sprint("--attempts=", job.Attempts),
			job.Name, "--", witness, c.dir, h.Name, ScheduledTime.String(), "1",
		}
		if r.IntN(2) == 0 || plan.AgentOnly {
			u.env = append(u.env, "PEER_HTTP_ADDR="+socket)
			h.logf(h.Name, "%s goes through the agent", job.Name)
		}
		first := time.Now().Add(-job.Delay).Truncate(time.Minute).Add(time.Minute)
		h.scheduleEveryMinute(u, first, job.Delay+time.Duration(slices.Index(Hosts, h.Name))*JobTime)
	}
	client, err := api.NewClient(socket)
	if err != nil {
		c.t.Fatal(err)
	}
	c.tasks.Go(func() {
		defer client.Close()
		for retry.Sleep(c.ctx, 2*time.Second) {
			c.recordWarnings(client)
		}
	})
}

func (c *cluster) recordWarnings(agent *api.Client) {
	ctx, cancel := context.WithTimeout(c.ctx, 5*time.Second)
	defer cancel()
	status, err := agent.Status(ctx)
	if err != nil { // a fault may have stopped the agent
		return
	}
	var jobs []string
	for _, problem := range status.Expected.Problems {
		jobs = append(jobs, problem.Name)
	}
	if unknown := status.Expected.Unknown; unknown != nil {
		jobs = append(jobs, unknown.Names...)
	}
	for _, job := range jobs {
		c.add(func(h *History) { h.Warnings = append(h.Warnings, Warning{c.now(), job}) })
	}
}

// observe records a Sample every second.
func (c *cluster) observe() {
	for retry.Sleep(c.ctx, time.Second) {
		sample := Sample{At: c.now(), Servers: map[string]Server{}, Named: map[string]string{}}
		var mu sync.Mutex
		var wg sync.WaitGroup
		for _, h := range c.hosts {
			for _, port := range []string{redishosts.Redis, redishosts.Sentinel} {
				wg.Go(func() {
					info := h.Info(port)
					mu.Lock()
					defer mu.Unlock()
					c.addInfo(&sample, h.Name, info)
				})
			}
		}
		wg.Wait()
		c.add(func(h *History) { h.Samples = append(h.Samples, sample) })
	}
}

var (
	replicationID  = regexp.MustCompile(`master_replid:(\w+)`)
	healthyReplica = regexp.MustCompile(`ip=([\d.]+),port=\d+,state=online,offset=[1-9]\d*,lag=[01]\b`)
	namedPrimary   = regexp.MustCompile(`master0:.*address=([\d.]+):`)
)

// addInfo adds the reply to INFO of a host's Redis or Sentinel to s.
func (c *cluster) addInfo(s *Sample, host, info string) {
	hostAt := func(ip string) string {
		if i := slices.IndexFunc(c.lan.Hosts, func(h *redishosts.Host) bool { return h.IP == ip }); i >= 0 {
			return Hosts[i]
		}
		return ip
	}
	if named := namedPrimary.FindStringSubmatch(info); named != nil {
		s.Named[host] = hostAt(named[1])
	}
	if id := replicationID.FindStringSubmatch(info); id != nil {
		server := Server{IsPrimary: strings.Contains(info, "role:master"), ID: id[1]}
		for _, replica := range healthyReplica.FindAllStringSubmatch(info, -1) {
			server.Replicas = append(server.Replicas, hostAt(replica[1]))
		}
		if c.isLone { // it needs neither a replica nor a Sentinel
			server.Replicas = []string{host}
			for _, client := range Hosts {
				s.Named[client] = host
			}
		}
		s.Servers[host] = server
	}
}

// await waits until problem returns "", and returns its last result.
func await(limit, pause time.Duration, problem func() string) (last string) {
	testenv.Poll(limit, pause, func() bool {
		last = problem()
		return last == ""
	})
	return last
}
