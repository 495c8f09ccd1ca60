package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/testcluster"
)

// TestLargeClusterSurvivesLoadAndFaults runs the operations that are expensive at scale on real agents, each in its own
// namespace. PEER_TEST_TIER=long uses 100 agents, and PEER_TEST_AGENTS sets any other number.
func TestLargeClusterSurvivesLoadAndFaults(t *testing.T) {
	slow.Full(t)
	agents := 8
	services := 60
	locks := 300
	waiters := 60
	old := ""
	if long() {
		agents = 100
		services = 1000
		locks = 10_000
		waiters = 1000
		old = testcluster.LastRelease().Binary(t)
	} else {
		t.Parallel()
	}
	testcluster.Namespaces(t, func(w *World) {
		c := startLarge(w, agents)
		c.idle()
		c.register(services)
		c.lock(locks, waiters)
		c.killQuarter(old)
		c.restartAll()
		c.awaitServices(services)
		c.cutInHalves()
		c.idle()
	})
}

// TestLargePartitionHealsWithoutHelp runs only the partition step of TestLargeClusterSurvivesLoadAndFaults. A few hundred agents
// overload two cores, and must then recover without help.
func TestLargePartitionHealsWithoutHelp(t *testing.T) {
	if !long() {
		t.Skip("takes minutes: PEER_TEST_TIER=long")
	}
	testcluster.Namespaces(t, func(w *World) { startLarge(w, 100).cutInHalves() })
}

// startLarge starts the given number of agents, or as many as PEER_TEST_AGENTS says.
func startLarge(w *World, agents int) *largeCluster {
	if n, err := strconv.Atoi(os.Getenv("PEER_TEST_AGENTS")); err == nil {
		agents = n
	}
	c := &largeCluster{World: w, timeout: 10*time.Second + time.Duration(agents)*200*ms}
	c.start(agents)
	return c
}

// largeCluster implements the steps of TestLargeClusterSurvivesLoadAndFaults.
type largeCluster struct {
	*World
	nodes   []*Node
	timeout time.Duration // timeout for one step: all agents share the cores of one machine
}

// endStep ends a step, and checks that only the victims were suspected or declared failed.
func (c *largeCluster) endStep(victims ...*Node) {
	c.Helper()
	suspicions := c.Events(time.Time{}, func(s testcluster.Seen) bool {
		return s.Event.Type == "suspect" && !isOneOf(s.Event.Member.Name, victims)
	})
	c.Logf("\thealthy members were suspected %d times", len(suspicions))
	c.Unharmed(time.Time{}, victims...)
	c.ForgetEvents()
}

// join starts n, and waits until others know it.
func (c *largeCluster) join(n *Node, binary string, others []*Node) {
	c.Helper()
	start := time.Now()
	n.Restart(func(s *Spec) { s.Binary = binary })
	c.Told(start, others, "joined", n.Name, c.timeout)
}

func (c *largeCluster) start(agents int) {
	key := keyFile(c.World, 'a')
	var seeds []string
	for i := range agents {
		n := c.Place(Spec{Name: fmt.Sprint("p", i), Join: seeds, Redis: true, KeyFile: key, Env: []string{"GOMAXPROCS=1"}})
		c.nodes = append(c.nodes, n)
		seeds = []string{c.nodes[0].Addr()}
	}
	c.StaticARP()
	start := time.Now()
	for i, n := range c.nodes {
		c.join(n, "", c.nodes[:i])
	}
	c.Logf("%d started one after the other in %v, whole after %v more", agents, time.Since(start), c.Whole(c.nodes, c.timeout))
	c.endStep()
}

func (c *largeCluster) idle() {
	if !long() {
		return
	}
	const lasts = 20 * time.Second
	c.Sleep(lasts) // wait for gossip rebroadcasts to finish
	ids := pids(c.World, c.nodes...)
	before, _ := usage(c.World, ids)
	c.Sleep(lasts)
	after, rss := usage(c.World, ids)
	c.Logf("an idle agent uses %v of CPU a second, and %d MB", (after-before)/(lasts/time.Second), rss>>20)
	c.endStep()
}

func (c *largeCluster) register(services int) {
	start := time.Now()
	for i, n := range c.nodes {
		began := time.Now()
		for j := i; j < services; j += len(c.nodes) {
			if err := n.Client().Register(c.Context(), fmt.Sprint("web-", j), api.Registration{Port: uint16(8000 + j)}); err != nil {
				c.Fatal(err)
			}
		}
		c.Told(began, c.nodes, "updated", n.Name, c.timeout)
	}
	c.Logf("%d services registered in %v, read from all agents after %v more", services, time.Since(start), c.awaitServices(services))
	c.endStep()
}

func (c *largeCluster) awaitServices(want int) time.Duration {
	c.Helper()
	todo := c.nodes
	return c.Eventually(c.timeout, "all know all services", func() error {
		for ; len(todo) > 0; todo = todo[1:] {
			doc, err := todo[0].Client().Services(c.Context(), api.ServicesQuery{Eligible: true})
			if err != nil {
				return err
			}
			if len(doc.Services) != want {
				return fmt.Errorf("%s knows %d, want %d", todo[0].Name, len(doc.Services), want)
			}
		}
		return nil
	})
}

func (c *largeCluster) lock(locks, waiters int) {
	h := &holders{w: c.World, asking: make(chan struct{}, 50)}
	start := time.Now()
	for i := range locks {
		h.hold(c.nodes[i%len(c.nodes)], fmt.Sprint("job-", i), false)
	}
	h.reach(locks)
	c.Logf("%d locks taken in %v", locks, time.Since(start))
	start = time.Now()
	doc, err := c.nodes[0].Client().Locks(c.Context())
	if err != nil || len(doc.Locks) != locks {
		c.Errorf("%d locks are listed, want %d: %v", len(doc.Locks), locks, err)
	}
	c.Logf("%d locks listed in %v", locks, time.Since(start))
	if long() {
		c.Sleep(20 * time.Second) // longer than the locks' TTL
	}

	// Queue ten waiters per lock.
	for i := range waiters {
		h.hold(c.nodes[i%len(c.nodes)], fmt.Sprint("job-", i/10), true)
	}
	c.Eventually(c.timeout, "all wait", func() error {
		if n := h.waiting.Load(); int(n) != waiters {
			return fmt.Errorf("%d wait, want %d", n, waiters)
		}
		return nil
	})
	start = time.Now()
	h.release(waiters / 10)
	h.reach(locks + waiters)
	c.Logf("%d waiters had their turn within %v", waiters, time.Since(start))
	h.end()
	c.endStep()
}

// killQuarter kills a quarter of the agents at once, and restarts them with the given binary.
func (c *largeCluster) killQuarter(binary string) {
	left := len(c.nodes) * 3 / 4
	rest := c.nodes[:left]
	victims := c.nodes[left:]
	c.Sleep(3 * time.Second) // let the CPU load of the previous step subside
	// Kill all the victims with one command. The first kills make the machine so busy that a loop
	// would take seconds.
	kill := fmt.Sprint("kill -9 ", strings.Trim(fmt.Sprint(pids(c.World, victims...)), "[]"))
	start := time.Now()
	if out, err := exec.Command("nice", "-n", "-20", "sh", "-c", kill).CombinedOutput(); err != nil {
		c.Fatalf("killing the agents failed: %v: %s", err, out)
	}
	for _, n := range victims {
		n.Kill() // waits for the process to exit
	}
	for _, n := range victims {
		c.Told(start, rest, "failed", n.Name, c.timeout)
	}
	var took []time.Duration // measured by the agents' clocks
	for _, s := range c.Events(start, func(s testcluster.Seen) bool { return s.Event.Type == "failed" }) {
		took = append(took, s.Event.At.Sub(start))
	}
	slices.Sort(took)
	c.Logf("%d killed at once: failed in a view after %v (median), in all after %v", len(victims), took[len(took)/2], took[len(took)-1])
	for i, n := range victims {
		c.join(n, binary, c.nodes[:left+i])
	}
	c.Whole(c.nodes, c.timeout)
	c.endStep(victims...)
}

// restartAll restarts the agents one at a time with the current build.
func (c *largeCluster) restartAll() {
	start := time.Now()
	for _, n := range c.nodes {
		others := testcluster.Without(c.nodes, n)
		stopped := time.Now()
		n.Stop()
		c.Told(stopped, others, "left", n.Name, c.timeout)
		c.join(n, "", others)
	}
	c.Logf("all restarted one after the other in %v", time.Since(start))
	c.Whole(c.nodes, c.timeout)
	c.endStep()
}

func (c *largeCluster) cutInHalves() {
	half := len(c.nodes) / 2
	patience := c.timeout + time.Duration(half*half)*5*ms // each view changes for each member of the other half
	start := time.Now()
	c.Cut(c.nodes[:half], c.nodes[half:])
	c.Whole(c.nodes[:half], patience)
	c.Whole(c.nodes[half:], patience)
	c.Logf("cut in halves: each has only itself in rotation after %v", time.Since(start))
	if long() {
		c.Sleep(time.Minute - time.Since(start))
	}
	c.Heal()
	c.Logf("whole %v after the network was back", c.Whole(c.nodes, patience))
	c.ForgetEvents()
}

// holders hold many locks through agents.
type holders struct {
	w        *World
	asking   chan struct{} // limits the number of concurrent requests
	wg       sync.WaitGroup
	releases []context.CancelFunc
	waiting  atomic.Int64 // cumulative count
	acquired atomic.Int64 // cumulative count
}

// hold acquires the named lock through n and keeps it until release is called. If brief is set, the
// lock is released immediately.
func (h *holders) hold(n *Node, name string, brief bool) {
	ctx, release := context.WithCancel(h.w.Context())
	h.releases = append(h.releases, release)
	h.asking <- struct{}{}
	client := n.Client()
	asked := sync.OnceFunc(func() { <-h.asking })
	waits := sync.OnceFunc(func() { h.waiting.Add(1) })
	h.wg.Go(func() {
		defer asked()
		for e, err := range client.Hold(ctx, name, api.LockOptions{}) {
			switch {
			case err != nil && ctx.Err() == nil:
				h.w.Errorf("holding the lock %s through agent %s failed: %v", name, n.Name, err)
			case err != nil:
			case e.Type == api.HoldWaiting:
				asked()
				waits()
			case e.Type == api.HoldAcquired:
				asked()
				h.acquired.Add(1)
				if brief {
					return
				}
			case e.Type == api.HoldLost:
				h.w.Errorf("the lock %s, held through agent %s, was lost: %s", name, n.Name, e.Reason)
			}
		}
	})
}

func (h *holders) reach(n int) {
	h.w.Helper()
	h.w.Eventually(20*time.Second, "all get their locks", func() error {
		if got := int(h.acquired.Load()); got != n {
			return fmt.Errorf("%d did, want %d", got, n)
		}
		return nil
	})
}

// release releases the first n locks.
func (h *holders) release(n int) {
	for _, release := range h.releases[:n] {
		release()
	}
}

func (h *holders) end() {
	h.release(len(h.releases))
	h.wg.Wait()
}
