package lockclient_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// A heartbeat for many waiters takes several calls. Even with a slow Redis, the client sends only
// two rounds per claim period.
func TestHeartbeatRoundsDoNotOverlap(t *testing.T) {
	slow.Simulation(t)
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		const waiters, callsPerRound, rounds = 1001, 3, 10
		locktest.Hold(t, w.Client("holder"), "demo", lockclient.WithTTL(time.Hour))
		c := w.Client("waiters")
		for range waiters {
			go c.Acquire(context.Background(), "demo")
		}
		time.Sleep(5 * time.Second)
		w.Redis.Slow(100 * time.Millisecond)
		var calls atomic.Int64
		w.Redis.(*testredis.Simulated).Mini().Server().SetPreHook(func(_ *server.Peer, cmd string, _ ...string) bool {
			if strings.HasPrefix(cmd, "EVAL") {
				calls.Add(1)
			}
			return false
		})
		time.Sleep(rounds * w.TTL / 6)
		if n := calls.Load(); n > (rounds+1)*callsPerRound || c.Stats().Waiting != waiters {
			t.Errorf("the client made %d heartbeat calls for %d waiters, want about %d rounds of %d calls for %d waiters", n, c.Stats().Waiting, rounds, callsPerRound, waiters)
		}
		w.Redis.Heal()
		c.Abandon()
	})
}

// A new shared request reads only a few of the holds, however many there are.
func TestSharedAcquireReadsABoundedNumberOfHolders(t *testing.T) {
	t.Parallel()
	s := locktest.StartRedis(t)
	c := s.Client(t)
	for range 40 {
		locktest.Hold(t, c, "demo", lockclient.Shared())
	}
	conn := locktest.Must[net.Conn](t)(net.Dial("tcp", s.Addr))
	defer conn.Close()
	fmt.Fprint(conn, "MONITOR\r\n")
	lines := bufio.NewScanner(conn)
	lines.Scan()
	if err := locktest.Hold(t, c, "demo", lockclient.Shared(), lockclient.Strict()).Release(t.Context()); err != nil {
		t.Fatal(err)
	}
	s.Do("ECHO", "the end")
	var ranges []string
	for lines.Scan() && !strings.Contains(lines.Text(), "the end") {
		if m := regexp.MustCompile(`lua\] "ZRANGE" "peer:{demo}:h" "0" "(.*?)"`).FindStringSubmatch(lines.Text()); m != nil {
			ranges = append(ranges, m[1])
		}
	}
	if got := fmt.Sprint(ranges); got != "[15]" {
		t.Errorf("end indexes of the shared request's ZRANGE calls = %s, want [15]", got)
	}
}

// A request that is resent after a lost reply takes only one slot, even if the lock has many
// holders.
func TestResentRequestTakesOneSlotAmongManyHolders(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		const others = 40
		a := w.Client("a")
		for range others {
			locktest.Hold(t, a, "demo", lockclient.Shared())
		}
		time.Sleep(time.Millisecond) // so that the new hold is the last to expire
		lose := &locktest.ReplyDropper{Meanwhile: func() {}}
		b := w.Client("b", lose.On)
		locktest.Hold(t, b, "warm", lockclient.Shared()).Release(t.Context())
		lose.Armed.Store(true)
		locktest.Hold(t, b, "demo", lockclient.Shared())
		if n := len(inspect(a).Holders); n != others+1 || lose.Armed.Load() {
			t.Errorf("the lock has %d holders, want %d; reply lost = %v, want true", n, others+1, !lose.Armed.Load())
		}
	})
}

// Only the first Resume reads the full list of a shared lock's holders. No other operation does.
func TestOnlyTheFirstResumeReadsAllSharedHolders(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		const readers = 20
		var fullReads atomic.Int64
		w.Redis.(*testredis.Simulated).Mini().Server().SetPreHook(func(p *server.Peer, cmd string, args ...string) bool {
			if cmd == "ZRANGE" && strings.HasPrefix(strings.Join(args, " "), "peer:{demo}:h 0 -1") {
				fullReads.Add(1)
			}
			if cmd == "INFO" {
				p.WriteBulk("uptime_in_seconds:3600")
			}
			return cmd == "INFO"
		})
		expect := func(after string, want int64) {
			t.Helper()
			time.Sleep(time.Second)
			if got := fullReads.Swap(0); got != want {
				t.Errorf("%s: all holds were read %d times, want %d", after, got, want)
			}
		}
		c := w.Client("a", locktest.AllowTwoHolders, func(cfg *lockclient.Config) { cfg.QuietAfterStart = time.Second })
		writer := locktest.Hold(t, c, "demo")
		for i := range readers {
			go c.Acquire(t.Context(), "demo", lockclient.Slots(readers), lockclient.Resumable(fmt.Sprint(i)))
		}
		expect("waiting", 0)
		writer.Release(t.Context())
		expect("the hand-over", 0)
		for _, mode := range [][]lockclient.Option{nil, {lockclient.Slots(readers)}} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			if _, err := c.Acquire(ctx, "demo", mode...); !errors.Is(err, lockclient.ErrHeld) {
				t.Errorf("Acquire = %v, want ErrHeld", err)
			}
			cancel()
			expect("giving up", 0)
		}
		c.Abandon()
		next := w.Client("b")
		for i := range readers {
			locktest.Must[*lockclient.Lock](t)(next.Resume(t.Context(), "demo", fmt.Sprint(i)))
		}
		expect("resuming", 1)
	})
}
