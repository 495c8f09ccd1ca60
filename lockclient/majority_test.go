package lockclient_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/hashicorp/go-hclog"
	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/internal/base/private"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// A fakePrimary gives the embedded Redis a replication id and replicas.
type fakePrimary struct {
	mu       sync.Mutex
	id       int
	replicas int
	waits    int               // WAIT commands so far
	refusals map[string]string // error replies, by command

	lagging   bool // the replicas are listed, but confirm nothing
	fullSyncs int
	listed    []string // more replicas for INFO to list, from "port=" on
	offset    int      // grows with each WAIT, and the replicas keep up with it
	onWait    func()   // runs during the next WAIT

	isReplica bool // it accepts writes all the same
	evicted   int
	memory    string    // lines of INFO memory
	restarted time.Time // when the server last restarted
	promoted  bool      // it has been a replica since

	commandStats string // the reply to INFO commandstats, which is an error if it begins with ERR
}

func (p *fakePrimary) change(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f()
}

func (p *fakePrimary) promote() {
	p.change(func() {
		p.id++
		p.promoted = true
	})
}

// restart keeps the data.
func (p *fakePrimary) restart() {
	p.change(func() {
		p.id++
		p.promoted = false
		p.evicted = 0
		p.restarted = time.Now()
	})
}

// fullCache is the INFO memory of a server that evicts keys.
const fullCache = "used_memory:990\r\nmaxmemory:1000\r\nmaxmemory_policy:allkeys-lru\r\n"

func (p *fakePrimary) evict() {
	p.change(func() {
		p.evicted++
		p.memory = fullCache
	})
}

func (p *fakePrimary) setReplicas(n int) { p.change(func() { p.replicas = n }) }

func (p *fakePrimary) waitCount() (n int) {
	p.change(func() { n = p.waits })
	return n
}

func (p *fakePrimary) info() string {
	var info strings.Builder
	fmt.Fprintf(&info, "# All\r\nmaster_replid:%040x\r\nmaster_repl_offset:%d\r\nsync_full:%d\r\n", p.id, p.offset+1, p.fullSyncs)
	fmt.Fprintf(&info, "evicted_keys:%d\r\nrun_id:%x\r\n", p.evicted, max(p.restarted.Unix(), 0))
	fmt.Fprintf(&info, "uptime_in_seconds:%.0f\r\n", time.Since(p.restarted).Seconds())
	info.WriteString(p.memory)
	if p.isReplica {
		info.WriteString("role:slave\r\n")
	} else {
		info.WriteString("role:master\r\n")
	}
	if !p.promoted {
		info.WriteString("master_replid2:0000\r\n")
	}
	for range p.replicas {
		fmt.Fprintf(&info, "slave0:ip=::1,port=1,state=online,offset=%d,lag=0\r\n", p.offset+1)
	}
	for _, replica := range p.listed {
		fmt.Fprintf(&info, "slave1:ip=::1,%s\r\n", replica)
	}
	return info.String()
}

func (p *fakePrimary) answer(c *server.Peer, cmd string, args ...string) bool {
	p.mu.Lock()
	if cmd == "WAIT" {
		p.waits++
		p.offset++
		if p.onWait != nil {
			p.onWait()
			p.onWait = nil
		}
	}
	replicas, refusal, info := p.replicas, p.refusals[cmd], p.info()
	if p.lagging {
		replicas = 0
	}
	if cmd == "INFO" && slices.Contains(args, "commandstats") {
		info = p.commandStats
	}
	if strings.HasPrefix(info, "ERR") {
		refusal = info
	}
	p.mu.Unlock()
	switch {
	case refusal != "":
		c.WriteError(refusal)
	case cmd == "INFO":
		c.WriteBulk(info)
	case cmd == "WAIT":
		wanted, _ := strconv.Atoi(args[0])
		if ms, _ := strconv.Atoi(args[1]); replicas < wanted {
			time.Sleep(time.Duration(ms) * time.Millisecond)
		}
		c.WriteInt(replicas)
	default:
		return false
	}
	return true
}

func majorityOf(n int) func(*lockclient.Config) {
	return func(cfg *lockclient.Config) { cfg.MajorityOf = n }
}

// withPrimary runs f against a primary with two replicas, whose term is older than w.TTL.
func withPrimary(t *testing.T, f func(t *testing.T, w locktest.Env, p *fakePrimary)) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		p := &fakePrimary{replicas: 2}
		w.Redis.(*testredis.Simulated).Mini().Server().SetPreHook(p.answer)
		first := w.Client("first", majorityOf(3))
		time.Sleep(w.TTL + time.Second)
		first.Close()
		f(t, w, p)
		time.Sleep(2 * time.Second) // lets the last WAIT end
	})
}

func causeOf(err error) lockclient.Cause {
	if u, ok := errors.AsType[*lockclient.UnavailableError](err); ok {
		return u.Cause
	}
	return ""
}

func TestNewTermPausesEachLockForItsTTL(t *testing.T) {
	for name, begin := range map[string]func(locktest.Env, *fakePrimary){
		"a promotion":      func(_ locktest.Env, p *fakePrimary) { p.promote() },
		"a flush":          func(w locktest.Env, _ *fakePrimary) { w.Admin().FlushAll(context.Background()) },
		"a smaller number": func(w locktest.Env, _ *fakePrimary) { setTerm(w, 1, -time.Hour) },
		"a clock set back": func(w locktest.Env, _ *fakePrimary) { setTerm(w, 3, time.Hour) },
	} {
		for _, mode := range locktest.LockModes {
			t.Run(name+"/"+mode.Name, func(t *testing.T) {
				withPrimary(t, func(t *testing.T, w locktest.Env, p *fakePrimary) {
					c := w.Client("a", majorityOf(3))
					begin(w, p)
					began := time.Now()
					_, err := c.TryAcquire(t.Context(), "demo", mode.Options...)
					if causeOf(err) != lockclient.CauseNewPrimary || !strings.Contains(err.Error(), "another 15s") {
						t.Errorf("TryAcquire = %v, want a new primary with 15s left", err)
					}
					for _, ttl := range []time.Duration{3 * time.Second, time.Minute} {
						locktest.Hold(t, c, ttl.String(), append(mode.Options, lockclient.WithTTL(ttl))...)
						if took := time.Since(began); took < ttl || took > ttl+50*time.Millisecond {
							t.Errorf("a lock with a TTL of %v was granted after %v, want after its TTL", ttl, took)
						}
					}
				})
			})
		}
	}
}

// setTerm stores a record of the first term, which begins after the given time.
func setTerm(w locktest.Env, servers int, after time.Duration) {
	w.Admin().Set(context.Background(), "peer:term", fmt.Sprintf("%040x %d %d", 0, servers, time.Now().Add(after).UnixMilli()), 0)
}

func TestHeldLockAnswersAsHeldDuringThePause(t *testing.T) {
	for _, mode := range locktest.LockModes {
		t.Run(mode.Name, func(t *testing.T) {
			withPrimary(t, func(t *testing.T, w locktest.Env, p *fakePrimary) {
				a, b := w.Client("a", majorityOf(3)), w.Client("b", majorityOf(3))
				var held []*lockclient.Lock
				for range mode.Holders {
					held = append(held, locktest.Hold(t, a, "demo", mode.Options...))
				}
				p.promote()
				began := time.Now()
				if _, err := b.TryAcquire(t.Context(), "demo", mode.FirstWaiter...); !errors.Is(err, lockclient.ErrHeld) {
					t.Errorf("TryAcquire = %v, want ErrHeld", err)
				}
				waiter := locktest.AcquireInBackground(t, b, "demo", mode.FirstWaiter...)
				time.Sleep(w.TTL / 2)
				for _, l := range held {
					if err := errors.Join(l.RenewErr(), l.Release(t.Context())); err != nil {
						t.Errorf("a holder from before the promotion got %v, want its renewals and release to work", err)
					}
				}
				// The release has handed the lock over, which must not count as a grant.
				got := <-waiter
				if took := got.At.Sub(began); got.Err != nil || took < w.TTL || took > w.TTL+time.Second {
					t.Errorf("the waiter got %v after %v, want the lock after %v", got.Err, took, w.TTL)
				}
			})
		})
	}
}

func TestOnlyConfirmedWritesCount(t *testing.T) {
	withPrimary(t, func(t *testing.T, w locktest.Env, p *fakePrimary) {
		c := w.Client("a", majorityOf(3))
		l := locktest.Hold(t, c, "held")
		locktest.Hold(t, c, "resumable", lockclient.Resumable("secret"))
		p.setReplicas(0)
		deadline := l.Deadline()
		_, grantErr := c.TryAcquire(t.Context(), "free")
		_, resumeErr := w.Client("b", majorityOf(3)).Resume(t.Context(), "resumable", "secret")
		for what, err := range map[string]error{"TryAcquire": grantErr, "Resume": resumeErr, "Renew": l.Renew(t.Context())} {
			if causeOf(err) != lockclient.CauseReadOnly || !lockclient.Temporary(err) || !strings.Contains(err.Error(), "0 of 2 replicas") {
				t.Errorf("%s = %v, want a temporary error that counts the replicas", what, err)
			}
		}
		if err := l.AtLeast(time.Hour); !errors.Is(err, lockclient.ErrLost) || !time.Now().Equal(deadline) {
			t.Errorf("AtLeast = %v, %v after the last confirmed deadline; want the lock lost at that deadline", err, time.Since(deadline))
		}
	})
}

func TestStricterWaitReplicasStillApplies(t *testing.T) {
	withPrimary(t, func(t *testing.T, w locktest.Env, p *fakePrimary) {
		c := w.Client("a", majorityOf(3), func(cfg *lockclient.Config) { cfg.WaitReplicas = 2 })
		locktest.Hold(t, c, "first")
		p.setReplicas(1)
		if _, err := c.Acquire(t.Context(), "second"); !errors.Is(err, lockclient.ErrNotReplicated) {
			t.Errorf("Acquire with one of two replicas = %v, want ErrNotReplicated", err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 1500*time.Millisecond)
		defer cancel()
		if _, err := c.TryAcquire(ctx, "third"); !errors.Is(err, lockclient.ErrNotReplicated) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("TryAcquire with a deadline during that wait = %v, want ErrNotReplicated and the deadline", err)
		}
	})
}

func TestWaiterOutlastsAMissingMajority(t *testing.T) {
	withPrimary(t, func(t *testing.T, w locktest.Env, p *fakePrimary) {
		l := locktest.Hold(t, w.Client("a", majorityOf(3)), "demo")
		waiter := locktest.AcquireInBackground(t, w.Client("b", majorityOf(3)), "demo")
		p.setReplicas(0)
		_ = l.Release(t.Context())
		time.Sleep(3 * w.TTL)
		p.setReplicas(1)
		back := time.Now()
		if got := <-waiter; got.Err != nil || got.At.Before(back) {
			t.Errorf("the waiter got %v, %v after a replica came back; want the lock afterwards", got.Err, got.At.Sub(back))
		}
	})
}

func TestConfirmedRenewalsShareAWait(t *testing.T) {
	withPrimary(t, func(t *testing.T, w locktest.Env, p *fakePrimary) {
		c := w.Client("a", majorityOf(3))
		for i := range 100 {
			locktest.Hold(t, c, strconv.Itoa(i))
		}
		time.Sleep(time.Second)
		p.setReplicas(1)
		before := p.waitCount()
		time.Sleep(w.TTL)
		if waits, stats := p.waitCount()-before, c.Stats(); waits != 9 || stats.Held != 100 || stats.RenewFailed != 0 {
			t.Errorf("%d WAITs in one TTL, with %+v; want 9, and 100 locks without a failed renewal", waits, stats)
		}
	})
}

func TestConfirmedRenewalSurvivesDeadConnections(t *testing.T) {
	for _, client := range []string{"URL", "own client"} {
		t.Run(client, func(t *testing.T) {
			withPrimary(t, func(t *testing.T, w locktest.Env, _ *fakePrimary) {
				var firewall locktest.Firewall
				connect := firewall.Between(w.Host("a"))
				if client != "URL" {
					connect = locktest.WithRedisClient(locktest.ProgramClient(w, &firewall, redis.Options{ReadTimeout: time.Minute}))
				}
				l := locktest.Hold(t, w.Client("a", majorityOf(3), connect), "demo")
				time.Sleep(w.TTL/3 - 100*time.Millisecond)
				firewall.Forget(0)
				time.Sleep(w.TTL / 4)
				if left := time.Until(l.Deadline()); left < w.TTL*3/4 {
					t.Errorf("the lease has %v left, want it renewed over a new connection", left)
				}
			})
		})
	}
}

// Nobody asks for a lock, but the client records the term, and reports each change once.
func TestIdleClientFollowsTheTermAndTheMajority(t *testing.T) {
	withPrimary(t, func(t *testing.T, w locktest.Env, p *fakePrimary) {
		var log strings.Builder
		c := w.Client("a", majorityOf(3), func(cfg *lockclient.Config) { cfg.Logger = hclog.New(&hclog.LoggerOptions{Output: &log}) })
		for _, step := range []struct {
			name     string
			change   func()
			wait     time.Duration
			cause    lockclient.Cause
			replicas int
		}{
			{"at the start", func() {}, time.Second, "", 2},
			{"a new primary without replicas", func() { p.promote(); p.setReplicas(0) }, time.Minute, lockclient.CauseReadOnly, 0},
			{"its first replica", func() { p.setReplicas(1) }, w.TTL, lockclient.CauseNewPrimary, 1},
			{"after the pause", func() {}, 2 * time.Second, "", 1},
			{"the replica is lost", func() { p.setReplicas(0) }, 4 * time.Second, lockclient.CauseReadOnly, 0},
			{"it is back", func() { p.setReplicas(2) }, 2 * time.Second, "", 2},
		} {
			step.change()
			time.Sleep(step.wait)
			if s := c.Stats(); !s.Up || causeOf(s.LastError) != step.cause || s.Term.Replicas != step.replicas {
				t.Errorf("%s: Stats = %+v, want Up, the cause %q and %d replicas", step.name, s, step.cause, step.replicas)
			}
		}
		c.Close()
		for message, want := range map[string]int{"failed over": 1, "cannot confirm": 2, "confirms locks again": 2, "\n": 5} {
			if got := strings.Count(log.String(), message); got != want {
				t.Errorf("the log has %q %d times, want %d:\n%s", message, got, want, &log)
			}
		}
	})
}

func TestAdvisoryLocksAndExamineDoNotWaitForANewPrimary(t *testing.T) {
	withPrimary(t, func(t *testing.T, w locktest.Env, p *fakePrimary) {
		p.promote()
		if _, err := w.Client("a", majorityOf(3)).TryAcquire(t.Context(), "entry", advisory, lockclient.Shared()); err != nil {
			t.Errorf("TryAcquire of an advisory lock = %v, want it granted", err)
		}
		cfg := lockclient.Config{URL: "redis://" + w.Redis.Addr(), Dial: w.Host("b").DialContext, MajorityOf: 3}
		if s, err := lockclient.Examine(t.Context(), cfg); err != nil || time.Since(s.Term.Began) > time.Second {
			t.Errorf("Examine = %+v, %v; want a term that has just begun", s.Term, err)
		}
		p.setReplicas(0)
		if _, err := lockclient.Examine(t.Context(), cfg); !errors.Is(err, lockclient.ErrNotReplicated) {
			t.Errorf("Examine without replicas = %v, want ErrNotReplicated", err)
		}
	})
}

func TestMajorityOfOneSendsNoWait(t *testing.T) {
	withPrimary(t, func(t *testing.T, w locktest.Env, p *fakePrimary) {
		p.setReplicas(0)
		p.promote()
		before, began := p.waitCount(), time.Now()
		l := locktest.Hold(t, w.Client("a", majorityOf(1)), "demo")
		took := time.Since(began)
		time.Sleep(2 * w.TTL)
		if waits := p.waitCount() - before; waits != 0 || took < w.TTL || !l.Valid() {
			t.Errorf("%d WAITs, granted after %v, error %v; want none, a grant after %v, and renewals", waits, took, l.Err(), w.TTL)
		}
	})
}

func TestRefusedCommandNamesAllowTwoHolders(t *testing.T) {
	for _, tt := range []struct {
		command, reply string
		cause          lockclient.Cause
	}{
		{"WAIT", "NOPERM this user has no permissions to run the 'wait' command", lockclient.CausePermission},
		{"WAIT", "ERR unknown command 'wait'", lockclient.CauseCommand},
		{"INFO", "ERR ACL failure in script: User peer has no permissions to run the 'info' command", lockclient.CausePermission},
		{"INFO", "ERR This Redis command is not allowed from script", lockclient.CauseCommand},
		{"EVALSHA", "CROSSSLOT Keys in request don't hash to the same slot", lockclient.CauseCommand},
	} {
		withPrimary(t, func(t *testing.T, w locktest.Env, p *fakePrimary) {
			p.change(func() { p.refusals = map[string]string{tt.command: tt.reply} })
			c := w.Client("a", majorityOf(3))
			_, err := c.Acquire(t.Context(), "demo")
			time.Sleep(time.Minute)
			for what, err := range map[string]error{"Acquire": err, "Stats().LastError": c.Stats().LastError} {
				if causeOf(err) != tt.cause || !strings.Contains(err.Error(), "Config.AllowTwoHolders") {
					t.Errorf("after %q, %s = %v; want the cause %q and the name of the setting", tt.reply, what, err, tt.cause)
				}
			}
		})
	}
}

func TestMajorityOfIsRefusedIfNegativeOrWithACluster(t *testing.T) {
	cluster := redis.NewClusterClient(&redis.ClusterOptions{})
	defer cluster.Close()
	for name, cfg := range map[string]lockclient.Config{
		"negative":       {URL: "redis://127.0.0.1", MajorityOf: -1},
		"Cluster URL":    {URL: "redis+cluster://127.0.0.1", MajorityOf: 3},
		"several nodes":  {URL: "redis://127.0.0.1?addr=127.0.0.2:6379", MajorityOf: 1},
		"Cluster client": {Redis: cluster, MajorityOf: 3},
	} {
		if err := cfg.Validate(); err == nil || !strings.Contains(err.Error(), "Config.MajorityOf") {
			t.Errorf("%s: Validate = %v, want an error that names the setting", name, err)
		}
	}
}

// With the default time to live and grace period, a command is stopped 9.85 s after its last renewal. A failover
// takes up to 7.5 s.
func TestHolderRenewsOftenEnoughToOutlastAFailover(t *testing.T) {
	for servers, want := range map[int]uint64{1: 35, 3: 35} {
		withPrimary(t, func(t *testing.T, w locktest.Env, _ *fakePrimary) {
			c := w.Client("a", majorityOf(servers))
			locktest.Hold(t, c, "demo")
			time.Sleep(time.Minute)
			if got := c.Stats().Renewed; got != want {
				t.Errorf("with %d servers, a lock is renewed %d times a minute, want %d", servers, got, want)
			}
		})
	}
}

// advisory marks a lock that guards no work.
var advisory = lockclient.Private(private.LockOptions{Advisory: true}).Option()
