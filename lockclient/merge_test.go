package lockclient_test

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"

	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// A scriptWatcher is a primary that counts the scripts for the locks order0, order1 and so on.
type scriptWatcher struct {
	fakePrimary
	scripts   atomic.Int32
	mostLocks atomic.Int32 // in one script
	deniedKey string       // a script that declares it is refused, as by an ACL
}

func (s *scriptWatcher) answer(c *server.Peer, cmd string, args ...string) bool {
	if !strings.HasPrefix(cmd, "EVAL") {
		return s.fakePrimary.answer(c, cmd, args...)
	}
	keyCount, _ := strconv.Atoi(args[1])
	var locks int32
	for _, key := range args[2 : 2+keyCount] {
		if key == s.deniedKey {
			c.WriteError("NOPERM this user has no permissions to access one of the keys used as arguments")
			return true
		}
		if strings.HasPrefix(key, "peer:{order") && strings.HasSuffix(key, "}") {
			locks++
		}
	}
	if locks > 0 {
		s.scripts.Add(1)
		s.change(func() { s.mostLocks.Store(max(locks, s.mostLocks.Load())) })
	}
	return false
}

// connect returns a client whose term is old enough for its locks.
func (s *scriptWatcher) connect(t *testing.T, w locktest.Env, servers int, changes ...func(*lockclient.Config)) *lockclient.Client {
	s.replicas = servers - 1
	w.Redis.(*testredis.Simulated).Mini().Server().SetPreHook(s.answer)
	c := w.Client("a", append(changes, majorityOf(servers))...)
	time.Sleep(2 * w.TTL)
	testenv.Eventually(t, "the client gets a lock", func() bool { return lockOnce(t.Context(), c, "warm") == nil })
	return c
}

// lockAtOnce has that many callers take and release a lock each, and returns their errors.
func lockAtOnce(t *testing.T, c *lockclient.Client, callers int) []error {
	errs := make([]error, callers)
	var wg sync.WaitGroup
	for i := range callers {
		wg.Go(func() {
			l, err := c.TryAcquire(t.Context(), fmt.Sprint("order", i))
			if err == nil {
				err = l.Release(t.Context())
			}
			errs[i] = err
		})
	}
	wg.Wait()
	return errs
}

func TestManyCallersShareFewScriptsOfBoundedSize(t *testing.T) {
	for _, servers := range []int{1, 3} {
		locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
			const callers = 500
			redis := new(scriptWatcher)
			c := redis.connect(t, w, servers)
			lockAtOnce(t, c, callers) // loads the scripts
			redis.scripts.Store(0)
			if err := errors.Join(lockAtOnce(t, c, callers)...); err != nil {
				t.Fatal(err)
			}
			if scripts, most := redis.scripts.Load(), redis.mostLocks.Load(); scripts > callers/4 || most != 64 {
				t.Errorf("%d servers: %d locks and releases took %d scripts of up to %d locks, want at most %d scripts of up to 64",
					servers, callers, scripts, most, callers/4)
			}
		})
	}
}

// Without a term, Redis may be a proxy that sends each script to the shard of its first key.
func TestCallsAreNotMergedWithoutATerm(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		redis := new(scriptWatcher)
		c := redis.connect(t, w, 0, locktest.AllowTwoHolders)
		if err := errors.Join(lockAtOnce(t, c, 20)...); err != nil {
			t.Fatal(err)
		}
		if most := redis.mostLocks.Load(); most != 1 {
			t.Errorf("one script had %d locks, want 1", most)
		}
	})
}

func TestDeniedKeyFailsOnlyItsOwnLock(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		const denied = 7
		redis := &scriptWatcher{deniedKey: fmt.Sprintf("peer:{order%d}", denied)}
		c := redis.connect(t, w, 1)
		for range 3 { // the order in which the callers arrive varies
			for i, err := range lockAtOnce(t, c, 20) {
				u, _ := errors.AsType[*lockclient.UnavailableError](err)
				isDenied := u != nil && u.Cause == lockclient.CausePermission
				if i == denied && !isDenied || i != denied && err != nil {
					t.Errorf("lock %d: %v; want a lack of permission for lock %d only", i, err, denied)
				}
			}
		}
	})
}

func TestMergedGrantsObeyTheTerm(t *testing.T) {
	for name, c := range map[string]struct {
		servers int
		fault   func(*fakePrimary)
	}{
		"restart":              {1, (*fakePrimary).restart},
		"eviction":             {1, (*fakePrimary).evict},
		"failover":             {3, (*fakePrimary).promote},
		"loss of the replicas": {3, func(p *fakePrimary) { p.setReplicas(0) }},
		"full syncs":           {3, func(p *fakePrimary) { p.change(func() { p.fullSyncs += 2 }) }},
	} {
		t.Run(name, func(t *testing.T) {
			locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
				redis := new(scriptWatcher)
				client := redis.connect(t, w, c.servers)
				lockAtOnce(t, client, 20) // loads the scripts
				lockAtOnce(t, client, 20)
				redis.mostLocks.Store(0)
				c.fault(&redis.fakePrimary)
				for i, err := range lockAtOnce(t, client, 20) {
					if _, refused := errors.AsType[*lockclient.UnavailableError](err); !refused {
						t.Errorf("lock %d: %v, want it refused", i, err)
					}
				}
				if redis.mostLocks.Load() < 2 {
					t.Error("no calls were merged")
				}
			})
		})
	}
}
