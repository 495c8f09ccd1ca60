package lockclient_test

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// Each server fault is reported with its own cause and fix. It leaves no partial state, and the
// client recovers once it is fixed.
func TestUnavailableErrorNamesTheServerFault(t *testing.T) {
	for _, tt := range []struct {
		name    string
		args    []string // arguments of redis-server
		prepare []string // a command
		repair  []string
		cause   lockclient.Cause
		text    string
	}{
		{
			name: "no password", args: []string{"--requirepass", "secret"},
			cause: lockclient.CausePassword, text: "set Config.PasswordFile, or the password in Config.URL or in your own client; if a password file is already set, check that it is not blank",
		},
		{
			name: "replica", prepare: []string{"REPLICAOF", "127.0.0.1", "1"}, repair: []string{"REPLICAOF", "NO", "ONE"},
			cause: lockclient.CauseReadOnly, text: "connect to the primary",
		},
		{
			name: "too few replicas", prepare: []string{"CONFIG", "SET", "min-replicas-to-write", "1"},
			repair: []string{"CONFIG", "SET", "min-replicas-to-write", "0"},
			cause:  lockclient.CauseReadOnly, text: "too few replicas",
		},
		{
			name: "out of memory", prepare: []string{"CONFIG", "SET", "maxmemory", "1"}, repair: []string{"CONFIG", "SET", "maxmemory", "0"},
			cause: lockclient.CauseMemory, text: "raise maxmemory",
		},
		{
			name: "no right", prepare: []string{"ACL", "SETUSER", "default", "-evalsha"}, repair: []string{"ACL", "SETUSER", "default", "+evalsha"},
			cause: lockclient.CausePermission, text: "rights that the lock needs",
		},
		{
			name: "no right inside", prepare: []string{"ACL", "SETUSER", "default", "-time"}, repair: []string{"ACL", "SETUSER", "default", "+time"},
			cause: lockclient.CausePermission, text: "may not run TIME (+time)",
		},
		{
			name: "no command inside", args: []string{"--rename-command", "TIME", ""},
			cause: lockclient.CauseCommand, text: "refuses the command TIME",
		},
		{
			name: "no right to the key", prepare: []string{"ACL", "SETUSER", "default", "resetkeys", "~other"}, repair: []string{"ACL", "SETUSER", "default", "allkeys"},
			cause: lockclient.CausePermission, text: "rights that the lock needs",
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			s := locktest.StartRedis(t, tt.args...)
			if tt.prepare != nil {
				s.Do(locktest.Words(tt.prepare)...)
			}
			c := s.Client(t)
			for range 2 {
				start := time.Now()
				for _, acquire := range []func(context.Context, string, ...lockclient.Option) (*lockclient.Lock, error){c.Acquire, c.TryAcquire} {
					_, err := acquire(t.Context(), "demo", lockclient.WithTTL(200*time.Millisecond)) // the TTL bounds the wait for a failover
					var u *lockclient.UnavailableError
					if !errors.As(err, &u) || !errors.Is(err, lockclient.ErrUnavailable) {
						t.Fatalf("acquiring from the faulty Redis: error = %v, want an *UnavailableError", err)
					}
					if strings.Contains(err.Error(), "user_script") || strings.Contains(err.Error(), "script:") {
						t.Errorf("the error exposes script internals: %v", err)
					}
					if u.Cause != tt.cause || !strings.Contains(err.Error(), tt.text) {
						t.Errorf("UnavailableError has Cause %q and the text %v, want Cause %q and a text containing %q", u.Cause, err, tt.cause, tt.text)
					}
				}
				if d := time.Since(start); d > 4500*time.Millisecond { // a timeout would take five seconds
					t.Errorf("the call took %v to fail, want a prompt error", d)
				}
			}
			if s := c.Stats(); s.LastError == nil {
				t.Error("Stats().LastError = nil, want the fault")
			}
			if tt.repair == nil {
				return
			}
			s.Do(locktest.Words(tt.repair)...)
			l, err := c.Acquire(t.Context(), "demo")
			if err != nil {
				t.Fatalf("Acquire failed after the Redis fault was fixed: %v", err)
			}
			for end := time.Now().Add(time.Minute); c.Stats().LastError != nil && time.Now().Before(end); {
				time.Sleep(10 * time.Millisecond) // until the next check of the term
			}
			if s := c.Stats(); !s.Up || s.LastError != nil {
				t.Errorf("Stats: Up = %v, LastError = %v, want Up = true and no error", s.Up, s.LastError)
			}
			info := locktest.Must[lockclient.Info](t)(c.Inspect(t.Context(), "demo"))
			if len(info.Waiters) != 0 {
				t.Errorf("waiters = %+v, want none", info.Waiters)
			}
			if err := l.Release(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
}

// Each error reply maps to a cause and appears in Stats until Redis recovers.
func TestErrorRepliesMapToCausesAndShowInStats(t *testing.T) {
	for _, tt := range []struct {
		reply string
		cause lockclient.Cause
		up    bool
	}{
		{"LOADING Redis is loading the dataset in memory", lockclient.CauseLoading, false},
		{"MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'.", lockclient.CauseReadOnly, true},
		{"MISCONF Redis is configured to save RDB snapshots, but it's currently unable to persist to disk.", lockclient.CauseReadOnly, true},
		{"ERR max number of clients reached", lockclient.CauseClients, true},
		{"WRONGPASS invalid username-password pair or user is disabled.", lockclient.CausePassword, false},
	} {
		t.Run(strings.Fields(tt.reply)[0], func(t *testing.T) {
			locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
				c := w.Client("a")
				locktest.Hold(t, c, "demo").Release(t.Context())
				mini := w.Redis.(*testredis.Simulated).Mini()
				mini.SetError(tt.reply)
				_, err := c.TryAcquire(t.Context(), "demo")
				var u *lockclient.UnavailableError
				if !errors.As(err, &u) || u.Cause != tt.cause {
					t.Errorf("TryAcquire = %v, want an *UnavailableError with Cause %q", err, tt.cause)
				}
				if s := c.Stats(); s.Up != tt.up || s.LastError == nil {
					t.Errorf("Stats: Up = %v, LastError = %v, want Up = %v and an error", s.Up, s.LastError, tt.up)
				}
				mini.SetError("")
				time.Sleep(5 * time.Second)
				if s := c.Stats(); !s.Up || s.LastError != nil {
					t.Errorf("Stats of an idle client: Up = %v, LastError = %v, want Up = true and no error", s.Up, s.LastError)
				}
				locktest.Hold(t, c, "demo")
				if s := c.Stats(); !s.Up || s.LastError != nil {
					t.Errorf("Stats: Up = %v, LastError = %v, want Up = true and no error", s.Up, s.LastError)
				}
			})
		})
	}
}

// A client that only reads, such as an agent that is scraped, learns that Redis accepts writes again.
func TestLastErrorClearsWhenRedisAcceptsWritesAgain(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		c := w.Client("a")
		locktest.Hold(t, c, "demo").Release(t.Context())
		time.Sleep(time.Second) // the first ping is over
		mini := w.Redis.(*testredis.Simulated).Mini()
		mini.SetError("MISCONF Redis is configured to save RDB snapshots, but it's currently unable to persist to disk.")
		if _, err := c.TryAcquire(t.Context(), "demo"); err == nil || c.Stats().LastError == nil {
			t.Fatalf("while Redis rejects writes: TryAcquire = %v, Stats().LastError = %v; want an error from both", err, c.Stats().LastError)
		}
		mini.SetError("")
		for range 100 {
			if _, err := c.List(t.Context()); err != nil {
				t.Fatal(err)
			}
			time.Sleep(100 * time.Millisecond)
		}
		if err := c.Stats().LastError; err != nil {
			t.Errorf("Stats().LastError ten seconds after Redis accepted writes again = %v, want nil", err)
		}
	})
}

// A wrong password never appears in errors, and reconnects are rate-limited.
func TestWrongPasswordIsHiddenAndLimitsRedials(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	s := locktest.StartRedis(t, "--requirepass", "secret")
	file := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(file, []byte("wrong-4711\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	var dials atomic.Int64
	c := s.Client(t, func(cfg *lockclient.Config) {
		cfg.PasswordFile = file
		cfg.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
			dials.Add(1)
			return new(net.Dialer).DialContext(ctx, network, addr)
		}
	})
	start := time.Now()
	asked := 0
	for time.Since(start) < 3*time.Second {
		_, err := c.TryAcquire(t.Context(), "demo")
		var u *lockclient.UnavailableError
		if !errors.As(err, &u) || u.Cause != lockclient.CausePassword {
			t.Fatalf("TryAcquire with a wrong password = %v, want an *UnavailableError with Cause %q", err, lockclient.CausePassword)
		}
		if strings.Contains(err.Error(), "4711") {
			t.Fatalf("TryAcquire error = %v, want no password in it", err)
		}
		asked++
	}
	took := time.Since(start)
	if n := dials.Load(); n > 4+int64(took.Seconds()) || asked < 100 {
		t.Errorf("%d dials for %d calls in %v, want at most 3 at once and one a second", n, asked, took)
	}
	// The correct password works.
	if err := os.WriteFile(file, []byte("secret\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	again := s.Client(t, func(cfg *lockclient.Config) { cfg.PasswordFile = file })
	if _, err := again.TryAcquire(t.Context(), "demo"); err != nil {
		t.Error(err)
	}
}

// New connections reread the password file, so changing the password does not affect holders or
// waiters.
func TestPasswordChangeKeepsHoldersAndWaiters(t *testing.T) {
	t.Parallel()
	s := locktest.StartRedis(t)
	s.Do("ACL", "SETUSER", "locker", "on", "~*", "&*", "+@all", ">old")
	file := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(file, []byte("old\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	c := s.Client(t, func(cfg *lockclient.Config) {
		cfg.Username = "locker"
		cfg.PasswordFile = file
	})
	held := locktest.Hold(t, c, "demo")
	next := locktest.AcquireInBackground(t, c, "demo")
	s.Do("ACL", "SETUSER", "locker", ">new")
	if err := os.WriteFile(file, []byte("new\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	s.Do("ACL", "SETUSER", "locker", "<old")
	s.Do("CLIENT", "KILL", "USER", "locker")
	locktest.Hold(t, c, "other")
	if err := held.Release(t.Context()); err != nil {
		t.Error(err)
	}
	if won := locktest.ReceiveWithin(t, 10*time.Second, "the waiting Acquire to return", next); won.Err != nil {
		t.Error(won.Err)
	}
}

// While all Sentinels are down, each is dialled once a second, and the error stays short.
func TestDownSentinelsAreDialledOnceASecond(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		dials := map[string]*atomic.Int64{"s1:26379": {}, "s2:26379": {}, "s3:26379": {}}
		c := w.Client("a", func(cfg *lockclient.Config) {
			cfg.URL = "redis+sentinel://s1,s2,s3/main"
			cfg.Dial = func(_ context.Context, _, addr string) (net.Conn, error) {
				dials[addr].Add(1)
				return nil, syscall.ECONNREFUSED
			}
		})
		for range 1200 {
			_, err := c.TryAcquire(t.Context(), "demo")
			var u *lockclient.UnavailableError
			if !errors.As(err, &u) || u.Cause != lockclient.CauseRefused || len(u.Err.Error()) > 500 {
				t.Fatalf("the error has %d bytes, want a short one with CauseRefused: %.600v", len(fmt.Sprint(err)), err)
			}
			time.Sleep(50 * time.Millisecond)
		}
		for addr, n := range dials {
			if n.Load() < 60 || n.Load() > 65 {
				t.Errorf("%d dials to %s in a minute, want 60 to 65", n.Load(), addr)
			}
		}
	})
}

// During a one-minute outage, new requests fail immediately, dials are rate-limited, and waiters
// keep waiting.
func TestOutageFailsNewCallsFastAndKeepsWaiters(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		var dials atomic.Int64
		a := w.Client("a")
		b := w.Client("b", func(cfg *lockclient.Config) {
			cfg.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
				dials.Add(1)
				return w.Host("b").DialContext(ctx, network, addr)
			}
		})
		locktest.Hold(t, a, "demo")
		next := locktest.AcquireInBackground(t, b, "demo")
		w.Redis.Kill()
		dials.Store(0)
		start := time.Now()
		var duringRestart atomic.Int64
		time.AfterFunc(3*time.Second, func() { duringRestart.Store(dials.Swap(0)) })
		for time.Since(start) < time.Minute {
			asked := time.Now()
			_, err := b.TryAcquire(t.Context(), "other")
			var u *lockclient.UnavailableError
			if !errors.As(err, &u) || !slices.Contains([]lockclient.Cause{lockclient.CauseRefused, lockclient.CauseCut}, u.Cause) {
				t.Fatalf("error during the outage = %v, want CauseRefused or CauseCut", err)
			}
			if d := time.Since(asked); d > 100*time.Millisecond {
				t.Fatalf("the call took %v to fail, want a prompt error", d)
			}
			time.Sleep(50 * time.Millisecond)
		}
		if n := duringRestart.Load(); n > 90 { // 42 calls, 21 attempts to subscribe, the waiter and pings
			t.Errorf("the client dialled %d times in the first 3 seconds of the outage, want at most 90", n)
		}
		if n := dials.Load(); n > 60 {
			t.Errorf("the client dialled %d times in the remaining 57 seconds of the outage, want at most 60", n)
		}
		if s := b.Stats(); s.Up || s.Waiting != 1 {
			t.Errorf("Stats: Up = %v, Waiting = %d, want false, 1", s.Up, s.Waiting)
		}
		w.Redis.RestartEmpty()
		back := time.Now()
		won := locktest.ReceiveWithin(t, 10*time.Second, "the waiting Acquire to return", next)
		if won.Err != nil {
			t.Fatal(won.Err)
		}
		// Redis lost its data, so it allows two seconds for earlier waiters to rejoin the queue.
		if d := won.At.Sub(back); d > 5*time.Second {
			t.Errorf("the waiter got the lock %v after Redis was back, want at most 5s", d)
		}
		if !b.Stats().Up {
			t.Error("Stats().Up = false after Redis was back, want true")
		}
	})
}

// A proxy accepts connections while Redis is down, so the TLS handshake fails. Waiters must keep
// waiting.
func TestWaiterSurvivesInterruptedTLSHandshakes(t *testing.T) {
	for cause, down := range map[lockclient.Cause]func(net.Conn){
		lockclient.CauseCut:     func(c net.Conn) { c.Close() },
		lockclient.CauseTimeout: func(c net.Conn) { _, _ = io.Copy(io.Discard, c) },
	} {
		t.Run(string(cause), func(t *testing.T) {
			locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
				dir := t.TempDir()
				roots := locktest.WriteCertificate(t, dir)
				cert, err := tls.LoadX509KeyPair(filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem"))
				if err != nil {
					t.Fatal(err)
				}
				var isDown atomic.Bool
				var open sync.Map
				c := w.Client("a", func(cfg *lockclient.Config) {
					cfg.URL = "rediss://127.0.0.1"
					cfg.TLS = &tls.Config{RootCAs: roots}
					cfg.Dial = func(ctx context.Context, _, _ string) (net.Conn, error) {
						here, there := net.Pipe()
						if isDown.Load() {
							go down(there)
							return here, nil
						}
						redis, err := w.Host("proxy").DialContext(ctx, "tcp", w.Redis.Addr())
						if err != nil {
							return nil, err
						}
						open.Store(redis, nil)
						secure := tls.Server(there, &tls.Config{Certificates: []tls.Certificate{cert}})
						go func() { _, _ = io.Copy(redis, secure); redis.Close() }()
						go func() { _, _ = io.Copy(secure, redis); there.Close() }()
						return here, nil
					}
				})
				held := locktest.Hold(t, w.Client("b"), "demo")
				next := locktest.AcquireInBackground(t, c, "demo")
				isDown.Store(true)
				open.Range(func(conn, _ any) bool { return conn.(net.Conn).Close() == nil })
				time.Sleep(6 * time.Second)
				_, err = c.TryAcquire(t.Context(), "other")
				var u *lockclient.UnavailableError
				if !errors.As(err, &u) || u.Cause != cause {
					t.Errorf("TryAcquire = %v, want an *UnavailableError with Cause %q", err, cause)
				}
				isDown.Store(false)
				time.Sleep(6 * time.Second)
				held.Release(t.Context())
				if won := locktest.ReceiveWithin(t, time.Second, "the waiting Acquire to return", next); won.Err != nil {
					t.Error(won.Err)
				}
			})
		})
	}
}

// An idle client detects outages and recoveries within seconds, using at most one call per second.
func TestIdleClientDetectsOutageAndRecovery(t *testing.T) {
	for name, down := range map[string]func(r testredis.Redis){
		"killed":  testredis.Redis.Kill,
		"stalled": testredis.Redis.Stall,
		"paused":  testredis.Redis.Pause,
	} {
		t.Run(name, func(t *testing.T) {
			locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
				var events []lockclient.Event
				c := w.Client("a", func(cfg *lockclient.Config) {
					cfg.OnEvent = func(e lockclient.Event) { events = append(events, e) }
				})
				time.Sleep(time.Minute)
				mini := w.Redis.(*testredis.Simulated).Mini()
				if s := c.Stats(); !s.Up || s.Latency <= 0 || s.LastError != nil {
					t.Errorf("Stats: Up = %v, latency %v, error %v, want up, a latency and no error", s.Up, s.Latency, s.LastError)
				}
				if n := mini.CommandCount(); n > 60 {
					t.Errorf("%d calls in a minute of idleness, want at most 60", n)
				}
				down(w.Redis)
				time.Sleep(5 * time.Second)
				if s := c.Stats(); s.Up || s.LastError == nil {
					t.Errorf("Stats 5s into the outage: Up = %v, error %v, want down and an error", s.Up, s.LastError)
				}
				time.Sleep(time.Minute)
				if name == "killed" {
					w.Redis.RestartEmpty()
				} else {
					w.Redis.Heal()
					w.Redis.Resume()
				}
				time.Sleep(5 * time.Second)
				if s := c.Stats(); !s.Up || s.LastError != nil {
					t.Errorf("Stats 5s after the outage: Up = %v, error %v, want up and no error", s.Up, s.LastError)
				}
				c.Close()
				var got []lockclient.EventType
				for _, e := range events {
					got = append(got, e.Type)
				}
				if len(got) != 3 || got[0] != lockclient.RedisUp || got[1] != lockclient.RedisDown || got[2] != lockclient.RedisUp {
					t.Errorf("event types = %v, want RedisUp, RedisDown, RedisUp", got)
				}
			})
		})
	}
}

// Invalid names and TTLs are rejected, and unusual but valid names work.
func TestInvalidNamesAndTTLsAreRejected(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		c := w.Client("a")
		ctx := t.Context()
		for _, name := range []string{"", strings.Repeat("x", 513), "a\x00b", "line\nbreak", "\x7f", "\xff\xfe"} {
			_, err1 := c.Acquire(ctx, name)
			_, err2 := c.TryAcquire(ctx, name)
			_, err3 := c.Inspect(ctx, name)
			_, err4 := c.ForceRelease(ctx, name)
			for i, err := range []error{err1, err2, err3, err4} {
				if !errors.Is(err, lockclient.ErrBadName) {
					t.Errorf("invalid lock name %.20q: error of call %d = %v, want ErrBadName", name, i, err)
				}
			}
		}
		for _, ttl := range []time.Duration{-1, 1, 99 * time.Millisecond, 24*time.Hour + 1} {
			if _, err := c.TryAcquire(ctx, "demo", lockclient.WithTTL(ttl)); !errors.Is(err, lockclient.ErrBadTTL) {
				t.Errorf("TryAcquire with TTL %v = %v, want ErrBadTTL", ttl, err)
			}
		}
		names := []string{"{brace}", "a}b{c", "100%", "%7B", "peer:{x}", strings.Repeat("ü", 256), "a b|c/d*?[x]"}
		for _, name := range names {
			l, err := c.TryAcquire(ctx, name)
			if err != nil {
				t.Errorf("TryAcquire(%q) failed: %v", name, err)
				continue
			}
			defer l.Release(ctx)
		}
		infos := locktest.Must[[]lockclient.Info](t)(c.List(ctx))
		found := map[string]bool{}
		for _, i := range infos {
			found[i.Name] = i.Holder != nil
		}
		for _, name := range names {
			if !found[name] {
				t.Errorf("List does not include the lock %q: %v", name, found)
			}
		}
		if len(infos) != len(names) {
			t.Errorf("List returned %d locks, want %d", len(infos), len(names))
		}
	})
}

// Start and Validate reject invalid configurations without revealing the password.
func TestBadConfigIsRejected(t *testing.T) {
	open := filepath.Join(t.TempDir(), "open")
	if err := errors.Join(os.WriteFile(open, []byte("secret"), 0o600), os.Chmod(open, 0o644)); err != nil {
		t.Fatal(err)
	}
	for name, cfg := range map[string]lockclient.Config{
		"no url":        {},
		"scheme":        {URL: "http://user:hunter2@127.0.0.1"},
		"port":          {URL: "redis://user:hunter2@127.0.0.1:port"},
		"database":      {URL: "redis://user:hunter2@127.0.0.1:6379/x"},
		"no file":       {URL: "redis://127.0.0.1", PasswordFile: "/does/not/exist"},
		"readable file": {URL: "redis://127.0.0.1", PasswordFile: open},
		"prefix":        {URL: "redis://127.0.0.1", Prefix: "a{b}"},
		"prefix with |": {URL: "redis://127.0.0.1", Prefix: "a|b"},
		"ttl":           {URL: "redis://127.0.0.1", TTL: time.Millisecond},
	} {
		if runtime.GOOS == "windows" && cfg.PasswordFile == open {
			continue // Windows has no file modes
		}
		c, err := lockclient.Start(cfg)
		if err == nil {
			c.Close()
			t.Errorf("%s: Start succeeded, want an error", name)
			continue
		}
		if strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: Start error = %v, want no password in it", name, err)
		}
		if cfg.Validate() == nil {
			t.Errorf("%s: Validate = nil, want an error", name)
		}
	}
	if err := (lockclient.Config{URL: "redis://127.0.0.1"}).Validate(); err != nil {
		t.Error(err)
	}
}
