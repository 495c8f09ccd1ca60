package servertest_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// The guarantees for holders, as worded in the README.
const (
	keepTheLock    = "keep the lock"
	loseByDeadline = "lose it, and stop before the next holder starts"
	loseAtRenewal  = "are told at their next renewal"
	loseAtOnce     = "are told as soon as they can be reached"
)

// The guarantees for waiters.
const (
	keepTheirOrder = "keep their order"
	keepWaiting    = "keep waiting"
	waitersFail    = "fail"
)

// granted is the expected cause for a request that succeeds.
const granted lockclient.Cause = ""

const (
	// renewedTTL is used when the fault must outlast the TTL. A renewal may take up to two thirds
	// of this time.
	renewedTTL = 4500 * time.Millisecond
	// unrenewedTTL is long enough that renewals, heartbeats and expiry cannot affect a test's
	// result.
	unrenewedTTL = 10 * time.Minute
	// waiterTTL gives a claim of 20 s, which outlasts each fault.
	waiterTTL = time.Minute
)

// A guarantee is a row of the manual's table of faults.
type guarantee struct {
	fault            string
	holders, waiters string
	newRequest       lockclient.Cause // the error of a request for another lock, during the fault

	withReplica bool
	brief       bool              // the fault lasts for less than a time to live
	newClient   bool              // the new request comes from a client without a connection
	prepare     func(*deployment) // before the locks are taken
	begin       func(*deployment, []*lockCell)
	meanwhile   string // a command that is repeated during the fault
	end         func(*deployment)
}

// runAll returns a function that runs these commands at the primary.
func runAll(all ...string) func(*deployment) {
	return func(d *deployment) {
		for _, command := range all {
			d.do(command)
		}
	}
}

func beginWith(all ...string) func(*deployment, []*lockCell) {
	return func(d *deployment, _ []*lockCell) { runAll(all...)(d) }
}

var guarantees = []guarantee{
	{
		fault: "connections are closed", holders: keepTheLock, waiters: keepTheirOrder,
		meanwhile: "CLIENT KILL TYPE normal; CLIENT KILL TYPE pubsub",
	},
	{
		fault: "scripts are flushed", holders: keepTheLock, waiters: keepTheirOrder,
		meanwhile: "SCRIPT FLUSH",
	},
	{
		fault: "memory is full", holders: keepTheLock, waiters: keepTheirOrder, newRequest: lockclient.CauseMemory,
		begin: beginWith("CONFIG SET maxmemory 1"), end: runAll("CONFIG SET maxmemory 0"),
	},
	{
		fault: "`maxclients` is reached", holders: keepTheLock, waiters: keepTheirOrder, newRequest: lockclient.CauseClients, newClient: true,
		begin: beginWith("CONFIG SET maxclients 1"), end: runAll("CONFIG SET maxclients 1000"),
	},
	{
		fault: "a brief restart with all data", holders: keepTheLock, waiters: keepTheirOrder, newRequest: lockclient.CauseRefused, brief: true,
		begin: func(d *deployment, _ []*lockCell) {
			d.do("SAVE")
			d.primary.Kill()
		},
		end: func(d *deployment) { d.start() },
	},
	{
		fault: "data is being loaded, briefly", holders: keepTheLock, waiters: keepTheirOrder, newRequest: lockclient.CauseLoading, brief: true, newClient: true,
		prepare: func(d *deployment) {
			for i := range 300 {
				d.do(fmt.Sprint("SET ballast:", i, " ", strings.Repeat("x", 2000)))
			}
		},
		begin: func(d *deployment, _ []*lockCell) {
			d.do("CONFIG SET rdbcompression no")
			d.do("SAVE")
			d.primary.Kill()
			d.start("--key-load-delay", "100000", "--loading-process-events-interval-bytes", "1024")
		},
		end: func(d *deployment) {
			d.do("CONFIG SET key-load-delay 0")
			d.primary.Await("loading:0", "INFO", "persistence")
		},
	},
	{
		fault: "a brief failover to a replica that has the grant", holders: keepTheLock, waiters: keepTheirOrder, withReplica: true, brief: true,
		begin: func(d *deployment, _ []*lockCell) {
			d.do("SET replicated yes")
			d.replica.Await("replicated", "KEYS", "replicated")
			d.failover()
			d.primary = d.replica
			d.admin = nil
		},
	},
	{
		fault: "no answer", holders: loseByDeadline, waiters: keepWaiting, newRequest: lockclient.CauseTimeout,
		begin: func(d *deployment, _ []*lockCell) { d.primary.Pause() }, end: func(d *deployment) { d.primary.Resume() },
	},
	{
		fault: "writes are paused", holders: loseByDeadline, waiters: keepWaiting, newRequest: lockclient.CauseTimeout,
		begin: beginWith("CLIENT PAUSE 600000 WRITE"), end: runAll("CLIENT UNPAUSE"),
	},
	{
		fault: "too few replicas", holders: loseByDeadline, waiters: keepWaiting, newRequest: lockclient.CauseReadOnly,
		begin: beginWith("CONFIG SET min-replicas-to-write 1"), end: runAll("CONFIG SET min-replicas-to-write 0"),
	},
	{
		fault: "the ACL is revoked", holders: loseByDeadline, waiters: waitersFail, newRequest: lockclient.CausePermission,
		begin: beginWith("ACL SETUSER default -evalsha -eval"), end: runAll("ACL SETUSER default +evalsha +eval"),
	},
	{
		fault: "the password is changed", holders: loseByDeadline, waiters: waitersFail, newRequest: lockclient.CausePassword,
		begin: beginWith("CONFIG SET requirepass another", "CLIENT KILL TYPE normal", "CLIENT KILL TYPE pubsub"),
		end:   runAll("ACL SETUSER default nopass"),
	},
	{
		fault: "the lock's key is deleted or evicted", holders: loseAtRenewal, waiters: keepTheirOrder,
		begin: func(d *deployment, cells []*lockCell) {
			for _, c := range cells {
				d.do(fmt.Sprintf("DEL peer:{%s} peer:{%[1]s}:h", c.Name))
			}
		},
	},
	{
		fault: "`FLUSHALL`", holders: loseAtRenewal, waiters: keepWaiting,
		begin: beginWith("FLUSHALL"),
	},
	{
		fault: "a restart without data", holders: loseAtOnce, waiters: keepTheirOrder, brief: true,
		begin: func(d *deployment, _ []*lockCell) {
			d.primary.Kill()
			d.start()
		},
	},
	{
		fault: "a failover to a replica that lacks the grant", holders: loseAtOnce, waiters: keepWaiting, withReplica: true, brief: true,
		prepare: func(d *deployment) {
			d.replica.Pause()
			d.do("CLIENT KILL TYPE replica")
		},
		begin: func(d *deployment, _ []*lockCell) {
			d.failover()
			d.primary = d.replica
			d.admin = nil
		},
	},
	{
		fault: "a forced release", holders: loseAtOnce, waiters: keepTheirOrder, brief: true,
		begin: func(d *deployment, cells []*lockCell) {
			for _, c := range cells {
				locktest.Must[lockclient.Info](d.t)(c.newcomer.ForceRelease(d.t.Context(), c.Name))
			}
		},
	},
	{
		fault: "another client resumes the hold", holders: loseAtOnce, waiters: keepTheirOrder, brief: true,
		begin: func(d *deployment, cells []*lockCell) {
			for _, c := range cells {
				for i := range c.holders {
					c.resumed = append(c.resumed, locktest.Must[*lockclient.Lock](d.t)(c.newcomer.Resume(d.t.Context(), c.Name, fmt.Sprint(i))))
				}
			}
		},
	},
}

// A lockCell is one cell of the table: a lock with its holders and two waiters, each using a
// separate client.
type lockCell struct {
	locktest.LockMode
	holders  []*lockclient.Lock
	resumed  []*lockclient.Lock
	waiters  []<-chan locktest.AcquireResult
	newcomer *lockclient.Client
}

// Each guarantee holds for every lock mode and topology. The three modes share a server, so they
// experience the same fault.
func TestGuaranteesHoldForEveryFaultLockModeAndTopology(t *testing.T) {
	slow.Test(t) // not parallel: it starts dozens of servers
	for i, topology := range topologies {
		t.Run(topology.name, func(t *testing.T) {
			if i > 0 {
				slow.Full(t)
			}
			var wg sync.WaitGroup // the rows mostly wait, so more of them run at once than -parallel allows
			for _, g := range guarantees {
				wg.Go(func() { t.Run(g.fault, func(t *testing.T) { g.test(t, topology.start(t, g.withReplica)) }) })
			}
			wg.Wait()
		})
	}
}

func (g guarantee) test(t *testing.T, d *deployment) {
	if g.prepare != nil {
		g.prepare(d)
	}
	ttl := renewedTTL
	if g.brief {
		ttl = unrenewedTTL
	}
	var cells []*lockCell
	listeners := 0
	for _, mode := range locktest.LockModes {
		c := newLockCell(d, mode, ttl)
		cells = append(cells, c)
		listeners += len(c.holders) + len(c.waiters)
	}
	d.awaitListeners(listeners)
	inEachCell := func(step string, f func(t *testing.T, c *lockCell)) {
		var wg sync.WaitGroup
		for _, c := range cells {
			wg.Go(func() { t.Run(c.Name+"/"+step, func(t *testing.T) { f(t, c) }) })
		}
		wg.Wait()
	}

	sent := commandsSoFar(d)
	began := time.Now()
	if g.begin != nil {
		g.begin(d, cells)
	}
	inForce := time.Now()
	inEachCell("new request", func(t *testing.T, c *lockCell) { g.checkNewRequest(t, d, c) })
	for !g.brief && time.Since(inForce) < ttl+ttl/4 {
		for command := range strings.SplitSeq(g.meanwhile, ";") {
			if command != "" {
				d.do(command)
			}
		}
		time.Sleep(400 * time.Millisecond)
	}
	inEachCell("during", func(t *testing.T, c *lockCell) { g.checkDuringFault(t, c, inForce.Add(ttl)) })
	if g.end != nil {
		g.end(d)
	}
	// Retries must not become a storm. The count includes the commands inside scripts.
	if n, took := commandsSoFar(d)-sent, time.Since(began); float64(n) > float64(listeners)*(25+15*took.Seconds()) && g.meanwhile == "" {
		t.Errorf("Redis received %d commands from %d clients in %v, want at most 25 plus 15 a second from each", n, listeners, took)
	}
	if g.holders == keepTheLock {
		if g.newRequest == granted {
			listeners += len(cells) // each newcomer holds a lock now, and listens too
		}
		d.awaitListeners(listeners)
	}
	inEachCell("after", g.checkAfterFault)
}

func newLockCell(d *deployment, mode locktest.LockMode, ttl time.Duration) *lockCell {
	c := &lockCell{LockMode: mode, newcomer: d.client(unrenewedTTL)}
	if err := locktest.Hold(d.t, c.newcomer, "warm "+c.Name).Release(d.t.Context()); err != nil {
		d.t.Fatal(err)
	}
	for i := range mode.Holders {
		options := append(slices.Clone(mode.Options), lockclient.Resumable(fmt.Sprint(i)))
		c.holders = append(c.holders, locktest.Hold(d.t, d.client(ttl), c.Name, options...))
	}
	for _, options := range [][]lockclient.Option{mode.FirstWaiter, mode.Options} {
		c.waiters = append(c.waiters, locktest.AcquireInBackground(d.t, d.client(waiterTTL), c.Name, options...))
	}
	return c
}

func (g guarantee) checkNewRequest(t *testing.T, d *deployment, c *lockCell) {
	client := c.newcomer
	if g.newClient {
		client = d.client(unrenewedTTL)
	}
	if g.newRequest == granted {
		// After a restart or a failover, wait for the client to reconnect.
		(&failoverSet{t: t}).await("the client finds Redis", func() bool {
			_, err := client.Mark(t.Context())
			return err == nil
		})
	}
	timeout := time.Minute
	if g.newRequest == lockclient.CauseTimeout {
		timeout = time.Second
	}
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	_, err := client.TryAcquire(ctx, "another "+c.Name, c.Options...)
	wantCause(t, "a new request", err, g.newRequest)
}

// checkDuringFault checks the holders and the waiters at the end of the fault. A lock that cannot
// be renewed ends by latestDeadline.
func (g guarantee) checkDuringFault(t *testing.T, c *lockCell, latestDeadline time.Time) {
	for _, l := range c.holders {
		if g.holders == keepTheLock {
			if err := l.Err(); err != nil {
				t.Errorf("a holder lost its lock: %v", err)
			}
			continue
		}
		locktest.ReceiveWithin(t, time.Minute, "the loss", l.Lost())
		if l.Deadline().After(latestDeadline) {
			t.Errorf("a holder's deadline is %v too late", l.Deadline().Sub(latestDeadline))
		}
		if expired := errors.Is(l.Err(), lockclient.ErrExpired); expired != (g.holders == loseByDeadline) {
			t.Errorf("a holder's Err() = %v, but the guarantee is that holders %s", l.Err(), g.holders)
		}
		if err := l.Release(t.Context()); !errors.Is(err, lockclient.ErrLost) {
			t.Errorf("the release of a lost lock: got %v, want ErrLost", err)
		}
	}
	stillLocked := g.holders == keepTheLock || g.holders == loseByDeadline || c.resumed != nil
	for _, waiter := range c.waiters {
		if g.waiters == waitersFail {
			wantCause(t, "a waiter", locktest.ReceiveWithin(t, time.Minute, "a waiter's error", waiter).Err, g.newRequest)
		} else if stillLocked && len(waiter) > 0 {
			t.Fatalf("a waiter's Acquire returned %+v, want it still waiting", <-waiter)
		}
	}
}

// checkAfterFault releases the remaining locks, and checks that the waiters acquire them.
func (g guarantee) checkAfterFault(t *testing.T, c *lockCell) {
	held := c.resumed
	if g.holders == keepTheLock {
		held = c.holders
	}
	for _, l := range held {
		(&failoverSet{t: t}).await("a renewal", func() bool { return !errors.Is(l.Renew(t.Context()), lockclient.ErrUnavailable) })
	}
	for _, l := range held {
		if err := l.Release(t.Context()); err != nil {
			t.Errorf("a holder's Release failed: %v", err)
		}
	}
	if g.waiters != waitersFail {
		g.checkTurns(t, c)
	}
	(&failoverSet{t: t}).await("nothing is left behind", func() bool {
		info, err := c.newcomer.Inspect(t.Context(), c.Name)
		return err == nil && info.Holder == nil && len(info.Waiters) == 0
	})
}

func (g guarantee) checkTurns(t *testing.T, c *lockCell) {
	var fences [2]uint64
	for range c.waiters {
		var i int
		var won locktest.AcquireResult
		select {
		case won = <-c.waiters[0]:
		case won = <-c.waiters[1]:
			i = 1
		case <-time.After(time.Minute):
			t.Fatalf("a waiter did not get the lock; fences so far: %v", fences)
		}
		if won.Err != nil {
			t.Fatalf("Acquire of waiter %d failed: %v", i+1, won.Err)
		}
		fences[i] = won.Lock.Fence()
		for _, l := range c.holders {
			if fences[i] <= l.Fence() {
				t.Errorf("waiter %d has the fence %d, after %d, want a higher fence", i+1, fences[i], l.Fence())
			}
		}
		overlaps := func(l *lockclient.Lock) bool { return l.Deadline().After(won.At) }
		if g.holders == loseByDeadline && slices.ContainsFunc(c.holders, overlaps) {
			t.Errorf("waiter %d began before a holder's deadline", i+1)
		}
		if err := won.Lock.Release(t.Context()); err != nil {
			t.Errorf("Release of waiter %d failed: %v", i+1, err)
		}
	}
	if g.waiters == keepTheirOrder && fences[0] > fences[1] {
		t.Error("the second waiter got the lock before the first")
	}
}

// wantCause checks that err is an UnavailableError with the expected Cause and a non-empty Fix. If
// want is the special value granted, it expects no error.
func wantCause(t *testing.T, who string, err error, want lockclient.Cause) {
	t.Helper()
	if err == nil && want == granted {
		return
	}
	if u, ok := errors.AsType[*lockclient.UnavailableError](err); !ok || u.Cause != want || u.Fix == "" {
		t.Errorf("%s: lock error = %v, want the cause %q and a suggested fix", who, err, want)
	}
}

// commandsSoFar returns how many commands the primary has run since its start.
func commandsSoFar(d *deployment) int {
	_, rest, _ := strings.Cut(fmt.Sprint(d.do("INFO stats")), "total_commands_processed:")
	n, _ := strconv.Atoi(strings.Fields(rest)[0])
	return n
}

// The README's table of faults has exactly the rows that TestGuaranteesHoldForEveryFaultLockModeAndTopology tests.
func TestReadmeListsExactlyTheTestedGuarantees(t *testing.T) {
	var want strings.Builder
	for _, g := range guarantees {
		newRequest := "is served"
		if g.newRequest != granted {
			newRequest = fmt.Sprintf("`%s`", g.newRequest)
		}
		fmt.Fprintf(&want, "| %s | %s | %s | %s |\n", g.fault, g.holders, g.waiters, newRequest)
	}
	page := string(locktest.Must[[]byte](t)(os.ReadFile("../README.md")))
	if !strings.Contains(page, "|---|\n"+want.String()+"\n") {
		t.Errorf("lockclient/README.md lacks this table:\n%s", &want)
	}
}
