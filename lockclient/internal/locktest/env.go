package locktest

import (
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/peerhq/peer/internal/testkit/memnet"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
)

// An Env is a Redis with injectable faults, and the hosts from which clients reach it.
type Env struct {
	T     testing.TB
	Redis testredis.Redis
	Net   *memnet.Net   // nil outside a bubble
	TTL   time.Duration // time to live for tests of timing; short in real time
	Slack time.Duration // delay that a busy machine may add in real time
	Quiet bool          // Redis may lose its data at once, and then grants nothing for a while
}

// Client starts a client on a host of its own, in a bubble, that is closed at
// the end of the test.
func (w Env) Client(name string, change ...func(*lockclient.Config)) *lockclient.Client {
	w.T.Helper()
	cfg := lockclient.Config{URL: "redis://" + w.Redis.Addr(), Node: name, PID: 7, Command: "test", TTL: w.TTL}
	if w.Net != nil {
		cfg.Dial = w.Host(name).DialContext
	}
	for _, f := range change {
		f(&cfg)
	}
	c, err := lockclient.Start(Accepting(cfg))
	if err != nil {
		w.T.Fatal(err)
	}
	w.T.Cleanup(func() { c.Close() })
	return c
}

// WithLongTTL returns w for a test that does not wait for a time to live. In real time the time to
// live is long, so that no stall of a busy machine loses a hold or a place in the queue. The slack
// ends before a heartbeat (30 s), a renewal (1 min) or a call's timeout (30 s) is due.
func (w Env) WithLongTTL() Env {
	if w.Net == nil {
		w.TTL = 3 * time.Minute
		w.Slack = 20 * time.Second
	}
	return w
}

// WithSafeTTL returns w for a test that outlives a time to live and must not lose a lock: in real
// time a renewal may take two seconds.
func (w Env) WithSafeTTL() Env {
	if w.Net == nil {
		w.TTL = 3 * time.Second
	}
	return w
}

// Host returns the simulated host on which client(name) runs.
func (w Env) Host(name string) *memnet.Host {
	sum := 0
	for _, b := range []byte(name) {
		sum = (sum*31 + int(b)) % 250
	}
	return w.Net.Host("10.0.1." + strconv.Itoa(sum+1))
}

// Admin returns a plain go-redis client, to inspect Redis and to inject faults.
func (w Env) Admin() *redis.Client {
	opt := &redis.Options{Addr: w.Redis.Addr(), MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled}}
	if w.Net != nil {
		dial := w.Net.Host("10.0.0.2").DialContext
		opt.Dialer = dial
	}
	c := redis.NewClient(opt)
	w.T.Cleanup(func() { c.Close() })
	return c
}

// InBubble runs f against the embedded Redis in virtual time.
func InBubble(t *testing.T, f func(t *testing.T, w Env)) {
	testenv.Bubble(t, func(t *testing.T) {
		n := memnet.New(1, memnet.Link{Latency: 200 * time.Microsecond})
		f(t, Env{T: t, Redis: testredis.StartSimulated(t, n.Host("10.0.0.1")), Net: n, TTL: 15 * time.Second})
	})
}

// InBubbleAndRealRedis runs f in a bubble, and in real time against a redis-server behind a
// proxy that can stall and cut. After the bubble t is a parallel test, so no bubble may follow.
func InBubbleAndRealRedis(t *testing.T, f func(t *testing.T, w Env)) {
	t.Run("bubble", func(t *testing.T) { InBubble(t, f) })
	t.Parallel()
	t.Run("redis", func(t *testing.T) {
		slow.Test(t)
		t.Parallel()
		f(t, Env{T: t, Redis: testredis.Start(t), TTL: 1500 * time.Millisecond, Slack: 300 * time.Millisecond})
	})
}

func Must[T any](t testing.TB) func(T, error) T {
	return func(v T, err error) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

func HoldAtLeast(t testing.TB, c *lockclient.Client, name string, d time.Duration) *lockclient.Lock {
	t.Helper()
	l := Hold(t, c, name)
	if err := l.AtLeast(d); err != nil {
		t.Fatal(err)
	}
	return l
}

// CancelLatency bounds the time between the end of a context and the return of its call.
func (w Env) CancelLatency() time.Duration {
	if w.Net == nil {
		return 20 * time.Second
	}
	return 5 * time.Millisecond
}

const (
	DemoFence = "peer:{demo}:f"
	FenceLife = 25 * time.Hour
)

func Started(t *testing.T, cfg lockclient.Config) *lockclient.Client {
	t.Helper()
	c := Must[*lockclient.Client](t)(lockclient.Start(Accepting(cfg)))
	t.Cleanup(func() { c.Close() })
	return c
}

// ProgramClient returns the go-redis client of a program on the host "a", behind f.
func ProgramClient(w Env, f *Firewall, opt redis.Options) *redis.Client {
	var cfg lockclient.Config
	f.Between(w.Host("a"))(&cfg)
	opt.Addr = w.Redis.Addr()
	opt.Dialer = cfg.Dial
	opt.MaintNotificationsConfig = &maintnotifications.Config{Mode: maintnotifications.ModeDisabled}
	rdb := redis.NewClient(&opt)
	w.T.Cleanup(func() {
		rdb.Close()
		time.Sleep(10 * time.Millisecond) // go-redis does not wait for a dial that is under way, but a bubble must
	})
	return rdb
}

// Accepting returns cfg, but accepts two holders in a Cluster, and with Sentinels unless cfg states the
// number of servers. Most tests of those start one server or two, which would grant no locks.
func Accepting(cfg lockclient.Config) lockclient.Config {
	assumesSeveral := cfg.MajorityOf == 0 && cfg.Servers() != 1
	cfg.AllowTwoHolders = cfg.AllowTwoHolders || assumesSeveral
	return cfg
}

// AllowTwoHolders is a change for a client that must get locks without a majority of the servers, or right
// after Redis has lost its data.
func AllowTwoHolders(cfg *lockclient.Config) { cfg.AllowTwoHolders = true }

// WithRedisClient makes a client use rdb.
func WithRedisClient(rdb redis.UniversalClient) func(*lockclient.Config) {
	return func(cfg *lockclient.Config) {
		cfg.Redis = rdb
		cfg.URL = ""
		cfg.Dial = nil
	}
}

// Block makes Redis hold back the replies to a command, until the returned function is called.
func (w Env) Block(prefix string) (resume func()) {
	resumed := make(chan struct{})
	w.Redis.(*testredis.Simulated).Mini().Server().SetPreHook(func(_ *server.Peer, cmd string, _ ...string) bool {
		if strings.HasPrefix(cmd, prefix) {
			<-resumed
		}
		return false
	})
	resume = sync.OnceFunc(func() { close(resumed) })
	w.T.Cleanup(resume)
	return resume
}

// AnswerWait makes Redis answer WAIT with what replicas returns for its timeout.
func (w Env) AnswerWait(replicas func(timeout time.Duration) int) {
	w.Redis.(*testredis.Simulated).Mini().Server().SetPreHook(func(c *server.Peer, cmd string, args ...string) bool {
		if cmd == "WAIT" {
			ms, _ := strconv.Atoi(args[1])
			c.WriteInt(replicas(time.Duration(ms) * time.Millisecond))
		}
		return cmd == "WAIT"
	})
}

// Refuse makes the embedded Redis answer scripts with an error reply, until it is called with "".
func (w Env) Refuse(reply string) {
	w.Redis.(*testredis.Simulated).Mini().Server().SetPreHook(func(c *server.Peer, cmd string, _ ...string) bool {
		if reply == "" || !strings.HasPrefix(cmd, "EVAL") {
			return false
		}
		c.WriteError(reply)
		return true
	})
}
