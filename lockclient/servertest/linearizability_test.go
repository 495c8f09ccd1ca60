package servertest_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/peerhq/peer/internal/testkit/memnet"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// An operation is the start or the end of a hold, as seen by the holder. A hold starts during the
// call to Acquire. It ends during the call to Release, or at its deadline if the lock was lost.
type operation struct {
	key    string
	client int
	begin  bool
	fence  uint64
}

// lockState is the state of one key: its holder, and the last fence.
type lockState struct {
	holder int // 0 if the lock is free
	fence  uint64
}

// byKey partitions a history by key.
func byKey(history []porcupine.Operation) [][]porcupine.Operation {
	keys := map[string][]porcupine.Operation{}
	for _, o := range history {
		k := o.Input.(operation).key
		keys[k] = append(keys[k], o)
	}
	return slices.Collect(maps.Values(keys))
}

// exclusion is the model of a lock: one holder at a time, and fences rise.
var exclusion = porcupine.Model{
	Partition: byKey,
	Init:      func() any { return lockState{} },
	Step: func(state, input, _ any) (bool, any) {
		s := state.(lockState)
		o := input.(operation)
		if o.begin {
			return s.holder == 0 && o.fence > s.fence, lockState{holder: o.client, fence: o.fence}
		}
		return s.holder == o.client && s.fence == o.fence, lockState{fence: s.fence}
	},
	DescribeOperation: func(input, _ any) string { return fmt.Sprintf("%+v", input) },
}

// A history records the operations of all clients.
type history struct {
	start time.Time

	mu  sync.Mutex
	ops []porcupine.Operation
}

func (h *history) add(o operation, call, done time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ops = append(h.ops, porcupine.Operation{
		ClientId: o.client, Input: o, Call: call.Sub(h.start).Nanoseconds(), Return: done.Sub(h.start).Nanoseconds(),
	})
}

// work acquires and releases locks until ctx is done. It passes each operation to add, and
// unexpected errors to fail.
func work(ctx context.Context, ttl time.Duration, c *lockclient.Client, id int, keys []string, add func(o operation, call, done time.Time), fail func(error)) {
	random := testenv.NewRand(id)
	for ctx.Err() == nil {
		key := keys[random.IntN(len(keys))]
		wait, cancel := context.WithTimeout(ctx, random.Duration(3*ttl))
		call := time.Now()
		l, err := c.Acquire(wait, key)
		granted := time.Now()
		cancel()
		if err != nil {
			var u *lockclient.UnavailableError
			if !errors.As(err, &u) && !errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, context.Canceled) {
				fail(fmt.Errorf("acquire: %w", err))
			}
			pause(ctx, random.Duration(ttl/4)+time.Millisecond)
			continue
		}
		o := operation{key: key, client: id, begin: true, fence: l.Fence()}
		add(o, call, granted)
		o.begin = false
		// Most holds are brief, but some outlast the TTL.
		d := random.Duration(ttl / 20)
		if random.IntN(4) == 0 {
			d = random.Duration(2 * ttl)
		}
		select {
		case <-time.After(d):
			call := time.Now()
			if err := l.Release(context.WithoutCancel(ctx)); errors.Is(err, lockclient.ErrLost) {
				end := l.Deadline()
				if end.After(call) {
					end = call
				}
				add(o, end, end)
			} else {
				add(o, call, time.Now())
			}
		case <-l.Lost():
			notified := time.Now()
			end := l.Deadline()
			if end.After(notified) {
				end = notified
			}
			add(o, end, end)
			l.Release(ctx)
		}
	}
}

func pause(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}

// injectFault injects one fault into Redis or the network, and repairs it.
func injectFault(w locktest.Env, random testenv.Rand, names []string) string {
	d := random.Duration(2 * w.TTL)
	switch random.IntN(8) {
	case 0:
		w.Redis.Stall()
		time.Sleep(d)
		w.Redis.Heal()
		return fmt.Sprint("stalled for ", d)
	case 1:
		w.Redis.Pause()
		time.Sleep(d)
		w.Redis.Resume()
		return fmt.Sprint("paused for ", d)
	case 2:
		w.Redis.Cut()
		time.Sleep(d)
		w.Redis.Heal()
		return fmt.Sprint("cut for ", d)
	case 3:
		w.Redis.Reset()
		return "reset"
	case 4:
		rtt := random.Duration(w.TTL / 3)
		w.Redis.Slow(rtt)
		time.Sleep(d)
		w.Redis.Heal()
		return fmt.Sprintf("slow by %v for %v", rtt, d)
	case 5:
		if w.Quiet {
			w.Redis.RestartEmpty()
			return "restarted empty at once"
		}
		// Redis loses its data, so keep it down until all leases have expired.
		w.Redis.Kill()
		time.Sleep(w.TTL + d)
		w.Redis.RestartEmpty()
		return fmt.Sprint("killed for ", w.TTL+d)
	}
	if w.Net == nil {
		w.Redis.Reset()
		return "reset"
	}
	name := names[random.IntN(len(names))]
	if random.IntN(2) == 0 {
		w.Net.Isolate(w.Host(name))
		time.Sleep(d)
		w.Net.Heal()
		return fmt.Sprintf("%s isolated for %v", name, d)
	}
	w.Net.CutOneWay([]*memnet.Host{w.Net.Host("10.0.0.1")}, []*memnet.Host{w.Host(name)})
	time.Sleep(d)
	w.Net.Heal()
	return fmt.Sprintf("%s hears nothing for %v", name, d)
}

func record(t *testing.T, w locktest.Env, random testenv.Rand, clients int, length time.Duration) {
	h := &history{start: time.Now()}
	ctx, stop := context.WithTimeout(context.Background(), length)
	defer stop()
	var wg sync.WaitGroup
	var names, faults []string
	var proxies []*proxyHolder
	keys := []string{"k", "l"}
	for i := range clients {
		name := fmt.Sprint("host", i)
		names = append(names, name)
		start := func() *lockclient.Client {
			return w.Client(name, func(cfg *lockclient.Config) {
				if w.Quiet {
					cfg.QuietAfterStart = w.TTL
				}
			})
		}
		if i%4 == 0 {
			p := &proxyHolder{w: w, id: i + 1, history: h, start: start, random: testenv.NewRand(i + 1)}
			proxies = append(proxies, p)
			wg.Go(func() { p.work(ctx, keys) })
			continue
		}
		c := start()
		wg.Go(func() { work(ctx, w.TTL, c, i+1, keys, h.add, func(err error) { t.Error(err) }) })
	}
	for ctx.Err() == nil {
		pause(ctx, random.Duration(w.TTL))
		faults = append(faults, injectFault(w, random, names))
	}
	wg.Wait()
	resumed := 0
	for _, p := range proxies {
		resumed += p.resumed
	}
	t.Logf("%d holds were resumed", resumed)
	if resumed == 0 && w.Net != nil { // a short real-time run may not resume any
		t.Error("no lock was resumed, so the run did not test Resume")
	}
	enough := 20
	if w.Net == nil {
		enough = 5 // allow for a slow machine
	}
	h.check(t, exclusion, faults, enough)
}

// check fails t if the history violates model, or has too few grants to be meaningful.
func (h *history) check(t *testing.T, model porcupine.Model, faults []string, enough int) {
	t.Helper()
	began := time.Now()
	result, info := porcupine.CheckOperationsVerbose(model, h.ops, time.Minute)
	held := 0
	for _, o := range h.ops {
		if o.Input.(operation).begin {
			held++
		}
	}
	t.Logf("%d grants, %d faults: %v, checked in %v", held, len(faults), result, time.Since(began))
	switch result {
	case porcupine.Unknown:
		t.Errorf("the checker timed out on %d operations, so nothing is proved. Faults: %q", len(h.ops), faults)
	case porcupine.Illegal:
		t.Errorf("the history is not linearizable: holders overlapped, or a fence decreased. Faults: %q", faults)
		if f := t.ArtifactDir(); f != "" {
			_ = porcupine.VisualizePath(model, info, f+"/history.html")
		}
	}
	if held < enough {
		t.Errorf("the run had only %d grants, want at least %v", held, enough)
	}
}

// The history stays linearizable through ten virtual minutes of random faults.
func TestHistoryIsLinearizableInVirtualTime(t *testing.T) {
	slow.Simulation(t)
	runs := 2
	if slow.LongEnabled() {
		runs = 20
	}
	for i := range runs {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			locktest.InBubble(t, func(t *testing.T, w locktest.Env) { record(t, w, testenv.NewRand(-i), 8, 10*time.Minute) })
		})
	}
}

// The history stays linearizable with a real Redis. With a quiet period, the faults include an
// immediate restart that loses all data.
func TestHistoryIsLinearizableWithRealRedis(t *testing.T) {
	slow.Test(t)
	length := 15 * time.Second
	if testing.Short() {
		length = 5 * time.Second
	}
	for _, quiet := range []bool{false, true} {
		t.Run(fmt.Sprintf("quiet=%v", quiet), func(t *testing.T) {
			t.Parallel()
			record(t, locktest.Env{T: t, Redis: testredis.Start(t), TTL: time.Second, Quiet: quiet}, testenv.NewRand(0), 6, length)
		})
	}
}
