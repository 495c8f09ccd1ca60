package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/app/lockinfo"
	"github.com/peerhq/peer/internal/base/retry"
	"github.com/peerhq/peer/lockclient"
)

func locksCommand() *cmdline.Command {
	return &cmdline.Command{
		Name:     "locks",
		Synopsis: "[-o FORMAT] [--addr ADDR] [--redis URL] [NAME]",
		Summary:  "list the locks, their holders and waiters",
		Description: `
Lists the locks in Redis that are held or waited for: the process that holds each lock,
whether it uses Redis directly or through its agent (VIA), the fencing token (FENCE), when
the lock expires unless it is renewed, and how many processes are waiting. With NAME it
shows only that lock; -o wide lists the waiters in queue order, and shows how long each lock
has been held (HELD). A semaphore or a shared lock has a row for each holder. The SLOT
column then shows the semaphore slot, such as "2 of 3", or the word "shared".

By default, the command asks the agent. If you specify another Redis server or key prefix
with --redis, --config or PEER_REDIS_PREFIX, or if this host's agent is down, it connects to
Redis directly and lists the locks that ` + "`peer lock`" + ` would use.

Without NAME it scans every key in the Redis database, 10,000 per round trip, and shows its
progress on a terminal. It has no time limit, as long as Redis and the agent respond.

HOLDER is MEMBER/finished if the job has ended and --at-least still keeps its lock.

With -o json it prints the body of GET /v1/locks (or /v1/locks/NAME), unchanged.`,
		Examples: `
			# all of them
			peer locks
			# is a deployment running? (exit code 2: no)
			peer locks deploy`,
		ExitCodes: []int{exit.Negative, exit.Unavailable, exit.Refused, exit.Config},
		Page:      "locking",
		Flags:     append(clientFlags(outputFlag()), settingFlags("redis.url")...),
		Args:      []cmdline.Arg{{Name: "NAME", Optional: true, Complete: completeLocks}},
		Run:       listAction(runLocks),
	}
}

func runLocks(inv *invocation) error {
	f, err := inv.outputFormat()
	if err != nil {
		return err
	}
	itemsKey := "locks"
	if len(inv.Args) > 0 {
		itemsKey = ""
	}
	body, err := readLocks(inv)
	var p *api.Problem
	agentHasNoLock := errors.As(err, &p) && p.Kind() == api.KindNoLock
	if errors.Is(err, lockclient.ErrNotHeld) || agentHasNoLock {
		inv.Note("nobody holds the lock %s or waits for it", output.Cell(inv.Args[0]))
		return exit.WithCode(exit.Negative, nil)
	}
	if err != nil {
		return err
	}
	var l api.Locks
	if itemsKey == "" {
		l.Locks = make([]api.Lock, 1)
		err = json.Unmarshal(body, &l.Locks[0])
	} else {
		err = json.Unmarshal(body, &l)
	}
	if err != nil {
		return fmt.Errorf("read the agent's response: %w", err)
	}
	var names []string
	for _, lock := range l.Locks {
		names = append(names, lock.Name)
	}
	if len(names) == 0 && f.Kind == "table" {
		inv.Note("no lock is held or waited for")
	}
	return inv.Print(f, output.Document{
		Body:      body,
		ItemsKey:  itemsKey,
		Names:     names,
		FillTable: func(t *output.Table, wide bool) { drawLocks(t, l, wide) },
	})
}

// readLocks returns the body of GET /v1/locks or /v1/locks/NAME for the locks that `peer lock` uses.
func readLocks(inv *invocation) ([]byte, error) {
	return askAgentOrRedis(inv,
		func() ([]byte, error) { return locksFromAgent(inv) },
		func(client *lockclient.Client) ([]byte, error) { return locksFromRedis(inv, client) })
}

func locksFromAgent(inv *invocation) ([]byte, error) {
	if len(inv.Args) == 0 {
		return allLocksFromAgent(inv)
	}
	c, err := inv.locator.Client()
	if err != nil {
		return nil, err
	}
	return c.Raw(inv, http.MethodGet, "/v1/locks/"+api.PathSegment(inv.Args[0]), nil, nil)
}

// locksFromRedis returns the same JSON as readLocks, but reads the locks directly from Redis.
func locksFromRedis(inv *invocation, client *lockclient.Client) ([]byte, error) {
	if len(inv.Args) > 0 {
		ctx, cancel := context.WithTimeout(inv, redisTimeout)
		defer cancel()
		info, err := client.Inspect(ctx, inv.Args[0])
		if err == nil && info.Holder == nil && len(info.Waiters) == 0 {
			err = lockclient.ErrNotHeld
		}
		if err != nil {
			return nil, redisError(inv, err)
		}
		return json.Marshal(lockinfo.APILock(info))
	}
	var scanned atomic.Int64
	ctx, cancel := lockinfo.ListingContext(inv, redisTimeout, func(keys int) { scanned.Store(int64(keys)) })
	defer cancel()
	erase := showProgress(inv, func(time.Duration) string {
		return fmt.Sprintf("looking for locks: scanned about %d Redis keys so far", scanned.Load())
	})
	infos, err := client.List(ctx)
	erase()
	if err != nil {
		return nil, redisError(inv, err)
	}
	all := api.Locks{Schema: api.SchemaLocks, Locks: []api.Lock{}}
	for _, info := range infos {
		if lockinfo.IsListed(info) {
			all.Locks = append(all.Locks, lockinfo.APILock(info))
		}
	}
	return json.Marshal(all)
}

const (
	// progressInterval is the delay before each update of the progress line. Most listings finish
	// before the first update.
	progressInterval = 500 * time.Millisecond
	// livenessInterval is how often a listing makes sure that the agent still responds.
	livenessInterval = 5 * time.Second
)

// showProgress keeps a progress line up to date if stderr is a terminal, until erase is called.
func showProgress(inv *invocation, line func(elapsed time.Duration) string) (erase func()) {
	if !output.IsTerminal(inv.Stderr) {
		return func() {}
	}
	began := time.Now()
	done := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		for shown := false; ; shown = true {
			select {
			case <-time.After(progressInterval):
				fmt.Fprintf(inv.Stderr, "\r\x1b[K%s", line(time.Since(began)))
			case <-done:
				if shown {
					fmt.Fprint(inv.Stderr, "\r\x1b[K")
				}
				return
			}
		}
	})
	return func() {
		close(done)
		wg.Wait()
	}
}

// allLocksFromAgent returns the body of GET /v1/locks with all pages merged. If there is only one page, its
// body is returned unchanged.
func allLocksFromAgent(inv *invocation) ([]byte, error) {
	c, err := inv.locator.Client(api.WithTimeout(0))
	if err != nil {
		return nil, err
	}
	defer c.Close()
	ctx, cancel := context.WithCancelCause(inv)
	defer cancel(nil)
	go func() { cancel(awaitHang(ctx, inv)) }()
	page := func(query url.Values) ([]byte, error) {
		body, err := c.Raw(ctx, http.MethodGet, "/v1/locks", query, nil)
		return body, cmp.Or(context.Cause(ctx), err)
	}
	erase := showProgress(inv, func(elapsed time.Duration) string {
		return fmt.Sprintf("waiting for the agent to scan the Redis keys: %v", elapsed.Round(time.Second))
	})
	defer erase()
	body, err := page(nil)
	var all api.Locks
	if err != nil || json.Unmarshal(body, &all) != nil || all.Next == "" {
		return body, err
	}
	for all.Next != "" {
		var more api.Locks
		if body, err = page(url.Values{"after": {all.Next}}); err != nil {
			return nil, err
		}
		if err := json.Unmarshal(body, &more); err != nil {
			return nil, fmt.Errorf("read the agent's response: %w", err)
		}
		all.Locks, all.Next = append(all.Locks, more.Locks...), more.Next
	}
	return json.Marshal(all)
}

// awaitHang returns an error once the agent has stopped responding, or nil when ctx ends.
func awaitHang(ctx context.Context, inv *invocation) error {
	c, err := inv.locator.Client()
	if err != nil {
		return err
	}
	defer c.Close()
	for retry.Sleep(ctx, livenessInterval) {
		if _, err := c.Live(ctx); errors.As(err, new(*api.UnreachableError)) {
			return err
		}
	}
	return nil
}

// drawLocks adds a row for each holder. The waiters of a lock are shown in its first row.
func drawLocks(t *output.Table, l api.Locks, wide bool) {
	waiters := countWaiters
	if wide {
		waiters = listWaiters
	}
	drawLockRows(t, l, wide, waiters)
}

func countWaiters(waiters []api.LockWaiter) string { return fmt.Sprint(len(waiters)) }

func listWaiters(waiters []api.LockWaiter) string {
	var names []string
	for _, w := range waiters {
		names = append(names, fmt.Sprintf("%d. %s", w.Position, processName(w.Node, w.PID)))
	}
	return strings.Join(names, ", ")
}

// drawLockRows is drawLocks with a choice of how to show a lock's waiters.
func drawLockRows(t *output.Table, l api.Locks, wide bool, waiters func([]api.LockWaiter) string) {
	head := []string{"NAME", "HOLDER", "COMMAND", "VIA", "FENCE", "EXPIRES", "TTL", "WAITING"}
	if slices.ContainsFunc(l.Locks, func(l api.Lock) bool { return l.Shared }) {
		head = append(head, "SLOT")
	}
	columns := len(head)
	if wide {
		head = append(head, "HELD")
	}
	t.SetHeader(head...)
	add := func(held string, cells ...string) {
		cells = cells[:columns]
		if wide {
			cells = append(cells, held)
		}
		t.Add(output.Plain, cells...)
	}
	for _, lock := range l.Locks {
		waiting := waiters(lock.Waiters)
		if len(lock.Holds()) == 0 {
			add("-", lock.Name, "-", "-", "-", fmt.Sprint(lock.Fence), "-", output.FormatMillis(lock.TTLMS), waiting, "-")
		}
		for i, h := range lock.Holds() {
			holder := processName(h.Node, cmp.Or(h.HostPID, h.PID))
			if h.Released {
				holder = h.Node + "/finished"
			}
			add(heldFor(h), lock.Name, holder, h.Command, string(h.Via), fmt.Sprint(h.Fence),
				output.FormatMillis(h.ExpiresInMS), output.FormatMillis(h.TTLMS), waiting, describe.LockMode(lock, i))
			waiting = "-"
		}
	}
}

// heldFor returns how long ago h was granted, or "-" if that is unknown or its job has finished.
func heldFor(h api.LockHold) string {
	if h.Since == nil || h.Released {
		return "-"
	}
	return output.FormatDuration(max(time.Since(*h.Since), 0)) // the Redis server's clock may be ahead
}

// processName returns MEMBER/PID. The lock of another program has no process ID.
func processName(member string, pid int) string {
	if pid == 0 {
		return member
	}
	return fmt.Sprintf("%s/%d", member, pid)
}
