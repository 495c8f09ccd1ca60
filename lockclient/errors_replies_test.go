package lockclient_test

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// withEitherClient runs f in a bubble twice: with a client configured by URL, and with a go-redis
// client supplied by the caller.
func withEitherClient(t *testing.T, f func(t *testing.T, w locktest.Env, c *lockclient.Client)) {
	t.Run("url", func(t *testing.T) {
		locktest.InBubble(t, func(t *testing.T, w locktest.Env) { f(t, w, w.Client("a")) })
	})
	t.Run("own", func(t *testing.T) {
		locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
			f(t, w, w.Client("a", locktest.WithRedisClient(locktest.ProgramClient(w, &locktest.Firewall{}, redis.Options{}))))
		})
	})
}

// Redis rejects the first attempt with an error. Each case lists the commands that Redis should
// receive, and the connection for each.
func TestErrorReplyDeterminesHowACallIsRetried(t *testing.T) {
	const (
		load      = "[EVALSHA on 0 EVAL on 0]"
		reconnect = "[EVALSHA on 0 EVALSHA on 1]"
		retry     = "[EVALSHA on 0 EVALSHA on 0]"
		fail      = "[EVALSHA on 0]"
	)
	for reply, want := range map[string]string{
		"NOSCRIPT No matching script":                           load,
		"READONLY You can't write against a read only replica.": reconnect,
		"REDIRECT 10.0.0.9:6379":                                reconnect,
		"MASTERDOWN Link with MASTER is down":                   reconnect,
		"UNBLOCKED force unblock from blocking operation":       reconnect,
		"TRYAGAIN Multiple keys request during rehashing":       retry,
		"LOADING Redis is loading the dataset in memory":        retry,
		"OOM command not allowed":                               fail,
		"NOPERM this user has no permissions":                   fail,
	} {
		t.Run(strings.Fields(reply)[0], func(t *testing.T) {
			withEitherClient(t, func(t *testing.T, w locktest.Env, c *lockclient.Client) {
				time.Sleep(time.Second) // past the first ping, which could open a second connection, and the first check of the term
				locktest.Hold(t, c, "warm").Release(t.Context())
				var mu sync.Mutex
				var conns []*server.Peer
				var seen []string
				w.Redis.(*testredis.Simulated).Mini().Server().SetPreHook(func(conn *server.Peer, cmd string, args ...string) bool {
					if !strings.HasPrefix(cmd, "EVAL") || !slices.Contains(args, "peer:{demo}") {
						return false
					}
					mu.Lock()
					defer mu.Unlock()
					if !slices.Contains(conns, conn) {
						conns = append(conns, conn)
					}
					seen = append(seen, fmt.Sprint(cmd, " on ", slices.Index(conns, conn)))
					if len(seen) == 1 {
						conn.WriteError(reply)
					}
					return len(seen) == 1
				})
				_, err := c.Acquire(t.Context(), "demo")
				mu.Lock()
				defer mu.Unlock()
				got := fmt.Sprint(seen)
				if runtime.GOOS == "windows" {
					// On Windows, go-redis does not check a pooled connection before using it. The
					// retired connection costs an attempt, and a third attempt includes the
					// script's source.
					got = strings.Replace(got, "EVAL on 1", "EVALSHA on 1", 1)
				}
				if got != want || (err != nil) != (want == fail) {
					t.Errorf("Redis received the commands %s and the call returned %v, want the commands %s and an error only if the call is not retried", got, err, want)
				}
			})
		})
	}
}

// The client follows MOVED and ASK redirections to another Cluster node.
func TestClientFollowsRedisClusterRedirects(t *testing.T) {
	for reply, want := range map[string]string{"MOVED": "[EVALSHA]", "ASK": "[ASKING EVALSHA]"} {
		t.Run(reply, func(t *testing.T) {
			locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
				other := testredis.StartSimulated(t, w.Net.Host("10.0.0.3"))
				locktest.Hold(t, w.Client("b", locktest.AllowTwoHolders, func(cfg *lockclient.Config) { cfg.URL = "redis://" + other.Addr() }), "warm")
				seen := make(chan string, 100)
				other.Mini().Server().SetPreHook(func(conn *server.Peer, cmd string, _ ...string) bool {
					if cmd == "ASKING" || cmd == "EVALSHA" {
						seen <- cmd
					}
					if cmd == "ASKING" {
						conn.WriteOK()
					}
					return cmd == "ASKING"
				})
				w.Refuse(reply + " 1 " + other.Addr())
				c := w.Client("a", func(cfg *lockclient.Config) { cfg.URL = "redis+cluster://" + w.Redis.Addr() })
				defer time.Sleep(time.Minute) // go-redis reloads the slots and then sleeps, even after Close
				defer c.Close()
				locktest.Hold(t, c, "demo")
				var got []string
				for len(seen) > 0 {
					got = append(got, <-seen)
				}
				if fmt.Sprint(got) != want || !other.Mini().Exists("peer:{demo}") {
					t.Errorf("the redirect target received the commands %v, want %s and the lock stored there", got, want)
				}
			})
		})
	}
}

// Acquire keeps waiting while Redis blocks scripts but responds to pings, as during CLIENT PAUSE
// WRITE. The longer pause exceeds the reply timeout.
func TestAcquireKeepsWaitingWhileRedisPausesWrites(t *testing.T) {
	for _, pause := range []time.Duration{4500 * time.Millisecond, 70 * time.Second} {
		t.Run(pause.String(), func(t *testing.T) {
			withEitherClient(t, func(t *testing.T, w locktest.Env, c *lockclient.Client) {
				locktest.Hold(t, c, "warm").Release(t.Context())
				time.AfterFunc(pause, w.Block("EVAL"))
				ctx, cancel := context.WithTimeout(t.Context(), 2*pause)
				defer cancel()
				_, err := c.Acquire(ctx, "demo", lockclient.OnRetry(func(err error) {
					if err != nil && !strings.Contains(err.Error(), "paused writes") {
						t.Errorf(`OnRetry received the error %v, want it to contain "paused writes"`, err)
					}
				}))
				if err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// Release is not resent during a pause, because a second attempt could not tell whether the lock
// was still held.
func TestReleaseDuringAPauseIsSentOnce(t *testing.T) {
	withEitherClient(t, func(t *testing.T, w locktest.Env, c *lockclient.Client) {
		locktest.Hold(t, c, "warm").Release(t.Context())
		l := locktest.Hold(t, c, "demo")
		time.AfterFunc(4500*time.Millisecond, w.Block("EVAL"))
		if err := l.Release(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

// The host name resolves to a new address during a call. That call finishes on the old connection,
// and the next call reconnects.
func TestDNSChangeLetsPendingCallsFinish(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		var dials atomic.Int32
		c := w.Client("a", func(cfg *lockclient.Config) {
			cfg.URL = "redis://db.test"
			cfg.Dial = func(ctx context.Context, network, _ string) (net.Conn, error) {
				dials.Add(1)
				return w.Host("a").DialContext(ctx, network, w.Redis.Addr())
			}
			cfg.SetLookup(func(context.Context, string) ([]netip.Addr, error) {
				return []netip.Addr{netip.MustParseAddr("10.0.0.9")}, nil
			})
		})
		locktest.Hold(t, c, "warm").Release(t.Context())
		l := locktest.Hold(t, c, "demo", lockclient.WithTTL(time.Minute))
		time.Sleep(9500 * time.Millisecond)
		time.AfterFunc(time.Second, w.Block("EVAL")) // the lookup is due meanwhile
		before := dials.Load()
		if err := l.Release(t.Context()); err != nil {
			t.Error(err)
		}
		locktest.Hold(t, c, "after")
		if dials.Load() == before {
			t.Error("the next call used the old connection, want a new dial")
		}
	})
}
