package robustness

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"
)

const (
	// workBound allows for Sentinel's TILT mode, two rounds of votes, a candidate's longest delay and two pauses.
	workBound = 30*time.Second + DownAfter + 4*FailoverTimeout + 30*time.Second + 2*TTL
	// viewBound allows for the damping of a member that has flapped, and for the next check of the Sentinels.
	viewBound = 5*time.Minute + 30*time.Second
)

// checkRecovery follows the last fault. It stops the work, and returns the history up to that point.
func (c *cluster) checkRecovery() History {
	healed := c.now()
	need := func(limit, pause time.Duration, problem func() string) {
		last := await(limit, pause, problem)
		c.logf("recovery", "%.0f s after the last fault: %q", (c.now() - healed).Seconds(), last)
		if last != "" {
			c.t.Errorf("%.0f s after the last fault, %s", (c.now() - healed).Seconds(), last)
		}
	}
	need(workBound, time.Second, func() string { return c.idleWork(healed) })
	samples := c.snapshot().Samples // a gap no longer counts once nobody asks for the lock
	c.stopWork(Queued, Polled, Semaphore, Private, Python, Node, Crowd)
	need(viewBound, 3*time.Second, c.wrongView)
	c.stopWork(Job, Leader, Shards)
	for _, job := range ScheduledJobs {
		c.stopWork(job.Name)
	}
	need(PrivateTTL+TTL, time.Second, c.heldLocks)
	c.awaitScheduledJobs()
	h := c.snapshot()
	h.Samples = samples
	return h
}

func (c *cluster) stopWork(units ...string) {
	for _, h := range c.hosts {
		for _, name := range units {
			h.disable(name, syscall.SIGTERM)
		}
	}
}

// awaitScheduledJobs waits for the stopped jobs, because a process is part of the history only once it has exited.
func (c *cluster) awaitScheduledJobs() {
	for _, h := range c.hosts {
		for _, job := range ScheduledJobs {
			h.awaitExit(job.Name)
		}
	}
}

// owners returns the host of each lock that a witness is running under.
func (c *cluster) owners() map[string]string {
	owners := map[string]string{}
	recently := c.now() - time.Second
	for _, hold := range c.snapshot().Holds {
		if hold.Last > recently {
			owners[hold.Lock] = hold.Host
		}
	}
	return owners
}

// idleWork names the elections that have no owner, and the locks that a host has not held since then.
func (c *cluster) idleWork(since time.Duration) string {
	idle := map[string]bool{Job: true}
	for _, host := range Hosts {
		for _, lock := range []string{Queued, Polled, Semaphore, Python, Node, Private + "/" + host} {
			idle[lock+" on "+host] = true
		}
		if c.hasCrowd {
			idle[Crowd+"/"+host] = true
		}
	}
	for _, hold := range c.snapshot().Holds {
		if hold.First > since {
			delete(idle, hold.Lock)
			delete(idle, hold.Lock+" on "+hold.Host)
		}
	}
	owners := c.owners()
	for _, lock := range append(ShardLocks(), Leader) {
		if owners[lock] == "" {
			idle[lock] = true
		}
	}
	if len(idle) == 0 {
		return ""
	}
	return "this work has not run: " + strings.Join(slices.Sorted(maps.Keys(idle)), ", ")
}

// wrongView describes the first thing that an operator would find amiss on some host.
func (c *cluster) wrongView() string {
	owners := c.owners()
	if owners[Leader] == "" {
		return "there is no leader"
	}
	instances := map[string][]string{"db": {fmt.Sprint(c.host(owners[Leader]).IP, ":", leaderPort)}}
	var shardHosts []string
	for i, lock := range ShardLocks() {
		if owners[lock] == "" || slices.Contains(shardHosts, owners[lock]) {
			return fmt.Sprint("the shards are not spread evenly: ", owners)
		}
		shardHosts = append(shardHosts, owners[lock])
		instances["mail"] = append(instances["mail"], fmt.Sprint(c.host(owners[lock]).IP, ":", shardPort+i))
	}
	for _, h := range c.hosts {
		for service, want := range instances {
			out, _ := h.Peer("next", "--count", fmt.Sprint(len(want)), service).Output()
			if got := strings.Fields(string(out)); !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
				return fmt.Sprintf("%s finds %v for %s, want %v", h.Name, got, service, want)
			}
		}
		if out, err := h.Peer("status").CombinedOutput(); err != nil || !strings.Contains(string(out), "3 of 3 peers alive") {
			return fmt.Sprintf("the status of %s is:\n%s", h.Name, out)
		}
	}
	for _, h := range c.hosts {
		// An agent that was frozen, or starved on a busy machine, is right to report that it has stalled.
		out, err := h.Peer("doctor", "-o", "name").CombinedOutput()
		findings := strings.Fields(string(out))
		isUnexpected := func(code string) bool {
			isMixedOnPurpose := code == "version" && os.Getenv("PEER_TEST_OLD_HOSTS") != ""
			return code != "stalled" && !isMixedOnPurpose
		}
		if err != nil && (len(findings) == 0 || slices.ContainsFunc(findings, isUnexpected)) {
			out, _ = h.Peer("doctor").CombinedOutput()
			return fmt.Sprintf("the doctor of %s finds %v:\n%s", h.Name, findings, out)
		}
	}
	return ""
}

// heldLocks names the locks that are still held or waited for.
func (c *cluster) heldLocks() string {
	const statusNone = 2
	cmd := c.hosts[0].Peer("locks", "-o", "name")
	out, err := cmd.Output()
	failed := err != nil && cmd.ProcessState.ExitCode() != statusNone
	if failed || len(out) > 0 {
		return fmt.Sprintf("peer locks still lists %q (%v)", out, err)
	}
	return ""
}
