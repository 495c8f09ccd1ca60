package churn

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"runtime"
	"runtime/pprof"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/testcluster"
)

const (
	episodes = 400
	// callsPerClient is how often each client asks for the lock in an episode.
	callsPerClient = 3
	// ttl outlasts every wait of the search, so that no expiry hides a forgotten lock.
	ttl = 3 * time.Minute
	// slowStop is just below the five seconds for which net/http waits for an unused connection. A
	// normal stop takes about a tenth of a second.
	slowStop = 4 * time.Second
)

func TestRandomShutdownsLeaveNothingBehind(t *testing.T) {
	slow.Search(t)
	testredis.Binary(t)
	defer slog.SetLogLoggerLevel(slog.SetLogLoggerLevel(slog.LevelError)) // Do warns of each restart
	checkGoroutinesAtCleanup(t)
	testcluster.Loopback(t, func(w *testcluster.World) {
		known := new(knownFaults)
		hosts := []host{startHost(w, "a", known), startHost(w, "b", known)}
		inspector, err := lockclient.Start(lockclient.Config{URL: "redis://" + w.Redis.Addr()})
		if err != nil {
			t.Fatal(err)
		}
		defer inspector.Close()
		for i := 0; i < episodes && !t.Failed(); i++ {
			e := &episode{World: w, lock: fmt.Sprint("episode-", i), known: known}
			e.play(testenv.NewRand(i), hosts)
			e.checkLockIsFree(inspector)
		}
		t.Logf("seed %d: tolerated %d known faults", slow.Seed(), known.count())
	})
}

// checkGoroutinesAtCleanup fails the test if it ends with more goroutines than it has now.
func checkGoroutinesAtCleanup(t *testing.T) {
	before := runtime.NumGoroutine()
	t.Cleanup(func() {
		if !testenv.Poll(20*time.Second, 10*time.Millisecond, func() bool { return runtime.NumGoroutine() <= before }) {
			var stacks strings.Builder
			_ = pprof.Lookup("goroutine").WriteTo(&stacks, 1)
			t.Errorf("%d goroutines are left, want %d:\n%s", runtime.NumGoroutine(), before, &stacks)
		}
	})
}

// A host is an agent that keeps its HTTP address when it restarts, and a client of that agent.
type host struct {
	node   *testcluster.Node
	addr   string
	client *api.Client
}

func startHost(w *testcluster.World, name string, known *knownFaults) host {
	addr := "127.0.0.1:" + testenv.FreePort()
	node := w.Start(testcluster.Spec{Name: name, Redis: true, Config: func(c *agent.Config) {
		c.HTTP.Addr = addr
		logger := hclog.NewInterceptLogger(&hclog.LoggerOptions{Level: hclog.Off})
		logger.RegisterSink(known)
		c.Seams.Logger = logger
	}})
	client, err := api.NewClient(addr)
	if err != nil {
		w.Fatal(err)
	}
	w.Cleanup(func() { client.Close() })
	// A client waits for a restarting agent only if it has reached that agent before.
	if _, err := client.Status(w.Context()); err != nil {
		w.Fatal(err)
	}
	return host{node, addr, client}
}

// An episode is one contest for a lock that no other episode uses.
type episode struct {
	*testcluster.World
	lock  string
	known *knownFaults

	mu         sync.Mutex
	stillHolds func() bool // asks the last holder; nil before the first grant
}

// play runs the clients, and returns when all have finished.
func (e *episode) play(r testenv.Rand, hosts []host) {
	var clients sync.WaitGroup
	defer clients.Wait()
	for _, h := range hosts {
		// Each goroutine has its own numbers, so that scheduling does not change who draws which.
		direct, throughAgent := testenv.NewRand(r.Int()), testenv.NewRand(r.Int())
		clients.Go(func() {
			for range callsPerClient {
				e.lockDirectly(direct)
			}
		})
		clients.Go(func() {
			for range callsPerClient {
				e.lockThroughAgent(throughAgent, h.client)
			}
		})
	}
	if r.IntN(3) == 0 {
		time.Sleep(r.Duration(20 * time.Millisecond))
		e.restart(r, hosts[r.IntN(len(hosts))])
	}
}

// lockDirectly starts a lock client, asks for the lock, and closes the client without waiting for
// that call: either at a random time, or just as the work ends.
func (e *episode) lockDirectly(r testenv.Rand) {
	client, err := lockclient.Start(lockclient.Config{URL: "redis://" + e.Redis.Addr(), Node: "direct", TTL: ttl})
	if err != nil {
		e.Error(err)
		return
	}
	ctx, cancel := cancelAtRandom(r)
	defer cancel()
	closeNow, triggerClose := cancelAtRandom(r)
	workTime := r.Duration(2 * time.Millisecond)
	var call sync.WaitGroup
	call.Go(func() {
		defer triggerClose()
		err := client.Do(ctx, e.lock, func(_ context.Context, l *lockclient.Lock) error {
			e.recordGrant(l.Valid)
			time.Sleep(workTime)
			triggerClose()
			return nil
		})
		if err != nil && !errors.Is(err, context.Canceled) && !errors.Is(err, lockclient.ErrClosed) {
			e.Errorf("%s: Do in lockclient = %v, want success, a cancellation or ErrClosed", e.lock, err)
		}
	})
	<-closeNow.Done()
	client.Close()
	call.Wait()
}

func (e *episode) lockThroughAgent(r testenv.Rand, client *api.Client) {
	ctx, cancel := cancelAtRandom(r)
	defer cancel()
	workTime := r.Duration(2 * time.Millisecond)
	var granted uint64
	err := client.Do(ctx, e.lock, api.LockOptions{TTL: ttl}, func(_ context.Context, fence uint64) error {
		granted = fence
		working, finish := context.WithCancel(context.Background())
		defer finish()
		e.recordGrant(func() bool { return working.Err() == nil })
		time.Sleep(workTime)
		return nil
	})
	if err != nil && !errors.Is(err, context.Canceled) && !e.known.excusesError(e.lock, granted, err) {
		e.Errorf("%s: Do through an agent = %v, want success or a cancellation", e.lock, err)
	}
}

// cancelAtRandom returns a context that is cancelled either within the time of a few calls, or late
// enough for its call to outlast the restart of an agent.
func cancelAtRandom(r testenv.Rand) (context.Context, context.CancelFunc) {
	delay := time.Second
	if r.IntN(2) == 0 {
		delay = r.Duration(10 * time.Millisecond)
	}
	ctx, cancel := context.WithCancel(context.Background())
	time.AfterFunc(delay, cancel)
	return ctx, cancel
}

// restart restarts the agent of h, sometimes while a client has a connection that it has not used.
func (e *episode) restart(r testenv.Rand, h host) {
	if r.IntN(4) == 0 {
		unused, err := net.Dial("tcp", h.addr)
		if err != nil {
			e.Fatal(err)
		}
		defer unused.Close()
	}
	began := time.Now()
	h.node.Stop()
	if took := time.Since(began); took > slowStop {
		e.Errorf("%s: the agent took %v to stop, want it not to wait for unused connections", e.lock, took)
	}
	h.node.Restart(nil)
}

// recordGrant checks that a new holder is the only one. stillHolds reports whether it has the lock,
// which Close may have released already.
func (e *episode) recordGrant(stillHolds func() bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	previousHolds := e.stillHolds != nil && e.stillHolds()
	if !stillHolds() {
		return
	}
	if previousHolds {
		e.Errorf("%s: the lock has two holders", e.lock)
	}
	e.stillHolds = stillHolds
}

// checkLockIsFree waits, because an agent withdraws a cancelled request in the background.
func (e *episode) checkLockIsFree(inspector *lockclient.Client) {
	var info lockclient.Info
	var err error
	free := testenv.Poll(10*time.Second, 5*time.Millisecond, func() bool {
		info, err = inspector.Inspect(e.Context(), e.lock)
		noHolder := info.Holder == nil || e.known.excusesHolder(info)
		return err == nil && noHolder && len(info.Waiters) == 0
	})
	if !free {
		e.Errorf("%s: Redis still has the holders %+v and the waiters %+v (error: %v), want none", e.lock, info.Holds, info.Waiters, err)
	}
}
