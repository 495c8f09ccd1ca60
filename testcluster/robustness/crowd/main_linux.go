// Crowd is a program with so many callers that their acquisitions and releases fill batches. The crowds of all hosts
// compete for the same locks. Each holder keeps its token and its deadline in a file in DIR/slots, and a crowd panics
// if it is granted a lock whose file shows another holder or a later token. After a round with many grants, it leaves
// a record in DIR/holds as a witness does.
//
// Usage: crowd DIR HOST URL PASSWORD_FILE TTL
package main

import (
	"context"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/peerhq/peer/lockclient"
)

const (
	callers       = 64
	locks         = 512
	roundInterval = 500 * time.Millisecond
	// A few holders stay for longRounds, which spans a failover. The others release in the next round.
	longRounds = 24
	longOneIn  = 32
	// recordEvery is the number of rounds between two records, which the test reads again and again.
	recordEvery = 6
)

// A hold is a lock, and the round in which to release it.
type hold struct {
	*lockclient.Lock
	until int
}

type crowd struct {
	dir, host string
	client    *lockclient.Client
	calls     sync.WaitGroup

	mu     sync.Mutex
	holds  []hold
	grants int // since the last record
}

func main() {
	if len(os.Args) != 6 {
		log.Fatal("usage: crowd DIR HOST URL PASSWORD_FILE TTL")
	}
	ctx, stop := signal.NotifyContext(context.Background(), unix.SIGTERM)
	defer stop()
	cfg := lockclient.Config{Node: os.Args[2], URL: os.Args[3], PasswordFile: os.Args[4], TTL: must(time.ParseDuration(os.Args[5]))}
	if strings.Contains(cfg.URL, "sentinel") {
		cfg.SentinelPasswordFile = cfg.PasswordFile
	}
	c := &crowd{dir: os.Args[1], host: cfg.Node, client: must(lockclient.Start(cfg))}
	defer c.client.Close()
	for round := 0; ctx.Err() == nil; round++ {
		c.release(round)
		for range callers {
			c.calls.Go(func() { c.acquire(ctx, round) })
		}
		time.Sleep(roundInterval)
		if round%recordEvery == 0 {
			c.record()
		}
	}
	c.calls.Wait()
	for _, h := range c.holds { // Close releases them
		c.note(h.Lock, false)
	}
}

func (c *crowd) acquire(ctx context.Context, round int) {
	ctx, cancel := context.WithTimeout(ctx, 4*roundInterval)
	defer cancel()
	l, err := c.client.TryAcquire(ctx, fmt.Sprint("crowd-", rand.N(locks)))
	if err != nil {
		return
	}
	c.note(l, true)
	h := hold{l, round + 1}
	if rand.N(longOneIn) == 0 {
		h.until = round + longRounds
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.holds = append(c.holds, h)
	c.grants++
}

// release releases the holds that are due, all at once, and notes the deadlines of the others.
func (c *crowd) release(round int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var kept, due []hold
	for _, h := range c.holds {
		stays := round < h.until && h.Valid()
		c.note(h.Lock, stays)
		if stays {
			kept = append(kept, h)
		} else {
			due = append(due, h)
		}
	}
	c.holds = kept
	for _, h := range due {
		c.calls.Go(func() { _ = h.Release(context.Background()) }) // a fault may have ended the hold
	}
}

// note stores until when l counts as held: its deadline if isHeld, and otherwise no longer. It compares deadlines
// rather than running times, so a process that a busy machine delays is not taken for a second holder.
func (c *crowd) note(l *lockclient.Lock, isHeld bool) {
	file := must(os.OpenFile(filepath.Join(c.dir, "slots", l.Name()), os.O_RDWR|os.O_CREATE, 0o600))
	defer file.Close()
	if err := unix.Flock(int(file.Fd()), unix.LOCK_EX); err != nil {
		log.Fatal(err)
	}
	var token uint64
	var until time.Duration
	_, _ = fmt.Fscan(file, &token, &until) // a new file is empty
	if token != l.Fence() {
		at := now()
		if !l.Valid() {
			return
		}
		if until > at || token > l.Fence() {
			panic(fmt.Sprintf("%s is held with the token %d, although the token %d is valid for another %v", l.Name(), l.Fence(), token, until-at))
		}
	}
	until = 0
	if isHeld {
		until = now() + time.Until(l.Deadline())
	}
	must(file.WriteAt(fmt.Appendf(nil, "%20d %20d\n", l.Fence(), until), 0))
}

// record shows the test that this crowd gets locks.
func (c *crowd) record() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.grants < callers {
		return
	}
	c.grants = 0
	at := int64(now())
	line := fmt.Appendf(nil, "%d %[1]d crowd/%s %[2]s %[1]d false 0 0\n", at, c.host)
	if err := os.WriteFile(filepath.Join(c.dir, "holds", fmt.Sprint("crowd", c.host, at)), line, 0o600); err != nil {
		log.Fatal(err)
	}
}

// now reads the clock that all processes share.
func now() time.Duration {
	var ts unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &ts) // this clock always exists
	return time.Duration(ts.Nano())
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
