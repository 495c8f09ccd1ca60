package lockclient_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/lockclient"
)

// Do runs a function in only one process at a time.
func ExampleClient_Do() {
	server := miniredis.NewMiniRedis() // or a real one
	if err := server.Start(); err != nil {
		fmt.Println(err)
		return
	}
	defer server.Close()
	client, err := lockclient.Start(lockclient.Config{URL: "redis://" + server.Addr()})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer client.Close()

	err = client.Do(context.Background(), "reports/daily", func(ctx context.Context, l *lockclient.Lock) error {
		fmt.Println("holding", l.Name())
		// ctx is cancelled if the lock is lost, so pass it to every call here. Pass l.Fence() to
		// resources that check fences.
		return ctx.Err()
	})
	fmt.Println("done:", err)
	// Output:
	// holding reports/daily
	// done: <nil>
}

// TryAcquire fails immediately if the lock is held.
func ExampleClient_TryAcquire() {
	server := miniredis.NewMiniRedis()
	if err := server.Start(); err != nil {
		fmt.Println(err)
		return
	}
	defer server.Close()
	ctx := context.Background()
	var clients []*lockclient.Client
	for _, node := range []string{"one", "two"} {
		c, err := lockclient.Start(lockclient.Config{URL: "redis://" + server.Addr(), Node: node, PID: 42, Command: "deploy"})
		if err != nil {
			fmt.Println(err)
			return
		}
		defer c.Close()
		clients = append(clients, c)
	}
	lock, err := clients[0].TryAcquire(ctx, "deploy/web", lockclient.WithTTL(30*time.Second))
	if err != nil {
		fmt.Println(err)
		return
	}
	defer lock.Release(ctx)

	_, err = clients[1].TryAcquire(ctx, "deploy/web")
	if held, ok := errors.AsType[*lockclient.HeldError](err); ok {
		fmt.Println("busy:", held.Holder)
	}
	// Output:
	// busy: one (pid 42, deploy)
}

// A fence check rejects writes from a process that has lost the lock without noticing.
func Example_fence() {
	server := miniredis.NewMiniRedis()
	if err := server.Start(); err != nil {
		fmt.Println(err)
		return
	}
	defer server.Close()
	ctx := context.Background()
	resource := redis.NewClient(&redis.Options{Addr: server.Addr()})
	defer resource.Close()
	check := redis.NewScript(lockclient.FenceCheckLua)
	write := func(fence uint64, value string) {
		written, err := check.Run(ctx, resource, []string{"{config}", "{config}:fence"}, fence, value).Bool()
		fmt.Println(value, written, err)
	}

	// A holder claims the resource before it reads, so that no former holder can write afterwards.
	claimAndRead := func(fence uint64) (string, error) {
		claimed, err := check.Run(ctx, resource, []string{"{config}:fence", "{config}:fence"}, fence, "").Bool()
		if err != nil {
			return "", err
		}
		if !claimed {
			return "", errors.New("a later holder has claimed the resource")
		}
		return resource.Get(ctx, "{config}").Result()
	}

	const stale, current = 1795502696000001, 1795502711000001 // what Fence returned to two holders
	write(stale, "first")
	value, err := claimAndRead(current)
	if err != nil {
		fmt.Println(err)
		return
	}
	write(stale, "first again") // this holder was paused past its deadline
	write(current, value+" and second")
	fmt.Println(resource.Get(ctx, "{config}").Val())
	// Output:
	// first true <nil>
	// first again false <nil>
	// first and second true <nil>
	// first and second
}

// oneClient returns a client of a Redis that only this example uses.
func oneClient() (client *lockclient.Client, stop func()) {
	server := miniredis.NewMiniRedis()
	if err := server.Start(); err != nil {
		panic(err)
	}
	client, err := lockclient.Start(lockclient.Config{URL: "redis://" + server.Addr()})
	if err != nil {
		panic(err)
	}
	return client, func() { client.Close(); server.Close() }
}

// The context passed to Acquire limits the wait. Use the Lock's context for the critical section.
func ExampleClient_Acquire() {
	client, stop := oneClient()
	defer stop()

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	lock, err := client.Acquire(ctx, "deploy/web")
	if err != nil {
		fmt.Println(err)
		return
	}
	work := lock.Context() // ends when the lock is lost
	fmt.Println(work.Err(), lock.Valid())
	fmt.Println(lock.Release(context.Background()), context.Cause(work))
	// Output:
	// <nil> true
	// <nil> lock released
}

// Elect chooses one leader among all programs that call it with the same name.
func ExampleClient_Elect() {
	client, stop := oneClient()
	defer stop()

	err := client.Elect(context.Background(), "scheduler", func(ctx context.Context, l *lockclient.Lock) error {
		fmt.Println("leading")
		// A real leader runs until ctx is cancelled. Returning gives up the leadership.
		return nil
	})
	fmt.Println(err)
	// Output:
	// leading
	// <nil>
}

// Slots limits the backups to two at a time across all hosts.
func ExampleSlots() {
	client, stop := oneClient()
	defer stop()

	ctx := context.Background()
	for range 3 {
		lock, err := client.TryAcquire(ctx, "backup", lockclient.Slots(2))
		if errors.Is(err, lockclient.ErrHeld) {
			fmt.Println("all slots are taken")
			return
		}
		if err != nil {
			fmt.Println(err)
			return
		}
		defer lock.Release(ctx)
		fmt.Println("got a slot")
	}
	// Output:
	// got a slot
	// got a slot
	// all slots are taken
}

// Strict rejects a request whose slot limit differs from the current holders' limit.
func ExampleStrict() {
	client, stop := oneClient()
	defer stop()

	ctx := context.Background()
	lock, err := client.Acquire(ctx, "backup", lockclient.Slots(2), lockclient.WithNode("host-a"),
		lockclient.OnRetry(func(why error) { fmt.Println("still trying:", why) }))
	if err != nil {
		fmt.Println(err)
		return
	}
	defer lock.Release(ctx)
	fmt.Println("renewals fail:", lock.RenewErr() != nil)
	_, err = client.Acquire(ctx, "backup", lockclient.Slots(3), lockclient.Strict())
	_, differ := errors.AsType[*lockclient.SlotsError](err)
	fmt.Println("limits differ:", differ, "worth another try:", lockclient.Temporary(err))
	// Output:
	// renewals fail: false
	// limits differ: true worth another try: false
}

// Readers can share the lock, while a writer needs exclusive access.
func ExampleShared() {
	client, stop := oneClient()
	defer stop()

	ctx := context.Background()
	for _, reader := range []string{"one", "two"} {
		lock, err := client.TryAcquire(ctx, "catalogue", lockclient.Shared())
		if err != nil {
			fmt.Println(err)
			return
		}
		defer lock.Release(ctx)
		fmt.Println("reader", reader)
	}
	_, err := client.TryAcquire(ctx, "catalogue")
	fmt.Println("writer waits:", errors.Is(err, lockclient.ErrHeld))
	// Output:
	// reader one
	// reader two
	// writer waits: true
}

// A proxy takes a lock for a process that has the pid 1 in its container.
func ExampleWithHostPID() {
	client, stop := oneClient()
	defer stop()

	ctx := context.Background()
	_, err := client.Acquire(ctx, "report", lockclient.WithPID(1), lockclient.WithHostPID(4090))
	if err != nil {
		fmt.Println(err)
		return
	}
	info, err := client.Inspect(ctx, "report")
	fmt.Println(info.Holder.PID, info.Holder.HostPID, err)
	// Output: 1 4090 <nil>
}

// A timer stops the renewals if the job hangs, so that the lock expires.
func ExampleLock_Abandon() {
	client, stop := oneClient()
	defer stop()

	err := client.Do(context.Background(), "outbox", func(ctx context.Context, lock *lockclient.Lock) error {
		limit := time.AfterFunc(10*time.Millisecond, lock.Abandon) // Reset it after each round of work
		defer limit.Stop()
		<-ctx.Done() // this round hangs
		return nil
	})
	fmt.Println(errors.Is(err, lockclient.ErrLost))
	// Output: true
}

// An operator finds out who holds a lock, and releases it by force.
func ExampleClient_ForceRelease() {
	client, stop := oneClient()
	defer stop()

	ctx := context.Background()
	lock, err := client.Acquire(ctx, "deploy/web", lockclient.WithCommand("deploy.sh"), lockclient.WithPID(42))
	if err != nil {
		fmt.Println(err)
		return
	}
	locks, err := client.List(ctx)
	if err != nil {
		fmt.Println(err)
		return
	}
	for _, l := range locks {
		fmt.Println(l.Name, l.Holder.Command, l.Holder.PID, len(l.Waiters))
	}
	released, err := client.ForceRelease(ctx, "deploy/web")
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(released.Fence == lock.Fence())

	<-lock.Lost() // the holder is notified
	fmt.Println(errors.Is(lock.Err(), lockclient.ErrLost), client.Stats().Lost)
	info, err := client.Inspect(ctx, "deploy/web")
	fmt.Println(info.Holder == nil, err)
	// Output:
	// deploy/web deploy.sh 42 0
	// true
	// true 1
	// true <nil>
}

// WithProgress reports how many keys List has scanned, which helps with a large database.
func ExampleWithProgress() {
	client, stop := oneClient()
	defer stop()

	ctx := lockclient.WithProgress(context.Background(), func(keys int) {
		fmt.Println("up to", keys, "keys")
	})
	if _, err := client.List(ctx); err != nil {
		fmt.Println(err)
	}
	// Output:
	// up to 10000 keys
}

// Page lists locks in batches.
func ExampleClient_Page() {
	client, stop := oneClient()
	defer stop()

	ctx := context.Background()
	for _, name := range []string{"a", "b", "c"} {
		if _, err := client.TryAcquire(ctx, name); err != nil {
			fmt.Println(err)
			return
		}
	}
	for after := ""; ; {
		locks, next, err := client.Page(ctx, after, 2)
		if err != nil {
			fmt.Println(err)
			return
		}
		fmt.Println(len(locks), "locks")
		after = next
		if after == "" {
			break
		}
	}
	// Output:
	// 2 locks
	// 1 locks
}

// A server acquires a lock on behalf of a client, and renews it only while the client sends
// heartbeats.
func ExampleLock_Renew() {
	client, stop := oneClient()
	defer stop()

	ctx := context.Background()
	lock, err := client.Acquire(ctx, "report", lockclient.WithTTL(5*time.Second), lockclient.Via("server"))
	if err != nil {
		fmt.Println(err)
		return
	}
	lock.DisableAutoRenew()
	lock.TopUp(ctx) // after a wait, less than the full TTL may remain
	first := lock.Deadline()

	// The client has sent a heartbeat.
	if err := lock.Renew(ctx); err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(lock.Deadline().After(first))

	// The report is done. Keep the lock for a minute, so that hosts whose timers fire a few seconds
	// later do not write the report again.
	if err := lock.AtLeast(time.Minute); err != nil {
		fmt.Println(err)
	}
	if err := lock.Release(ctx); err != nil {
		fmt.Println(err)
	}
	_, err = client.TryAcquire(ctx, "report")
	fmt.Println(errors.Is(err, lockclient.ErrHeld))
	// Output:
	// true
	// true
}

// A supervisor releases a dead process's lock, so that the next holder does not have to wait for it
// to expire.
func ExampleHandle() {
	client, stop := oneClient()
	defer stop()

	// The worker takes the lock, and writes the handle to a pipe to its supervisor.
	ctx := context.Background()
	lock, err := client.Acquire(ctx, "import", lockclient.OnWait(func(w lockclient.Waiting) {
		_ = w.Handle() // a waiter has a handle too, in case it dies in the queue
	}))
	if err != nil {
		fmt.Println(err)
		return
	}
	pipe, err := json.Marshal(lock.Handle())
	if err != nil {
		fmt.Println(err)
		return
	}

	// The supervisor reads the handle, and closes dead when the worker exits.
	var h lockclient.Handle
	if err := json.Unmarshal(pipe, &h); err != nil || h.IsZero() {
		fmt.Println(err)
		return
	}
	dead := make(chan struct{})
	client.Abandon() // the worker dies
	close(dead)
	fmt.Println(h, h.Release(ctx, dead))
	// Output: hold of lock "import" <nil>
}

// A program checks at startup that locks work, and that another program uses the same Redis.
func ExampleExamine() {
	server := miniredis.NewMiniRedis()
	if err := server.Start(); err != nil {
		fmt.Println(err)
		return
	}
	defer server.Close()
	ctx := context.Background()

	cfg := lockclient.Config{URL: "redis://:secret@" + server.Addr()}
	server.RequireAuth("secret")
	if err := cfg.Validate(); err != nil {
		fmt.Println(err)
		return
	}
	if _, err := lockclient.Examine(ctx, cfg); err != nil {
		shown, _ := lockclient.RedactURL(cfg.URL)
		fmt.Println(shown, err)
		return
	}

	var clients [2]*lockclient.Client // in reality on two hosts
	for i := range clients {
		c, err := lockclient.Start(cfg)
		if err != nil {
			fmt.Println(err)
			return
		}
		defer c.Close()
		clients[i] = c
	}
	mark, err := clients[0].Mark(ctx)
	if err != nil {
		fmt.Println(err)
		return
	}
	seen, err := clients[1].Marked(ctx)
	fmt.Println("the same Redis:", seen >= mark, err)
	// Output: the same Redis: true <nil>
}

// A running program learns that it has missed a change of the password, before it has to reconnect.
func ExampleClient_CheckLogin() {
	server := miniredis.NewMiniRedis()
	if err := server.Start(); err != nil {
		fmt.Println(err)
		return
	}
	defer server.Close()
	server.RequireAuth("new")

	client, err := lockclient.Start(lockclient.Config{URL: "redis://:old@" + server.Addr()})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer client.Close()

	err = client.CheckLogin(context.Background())
	if u, ok := errors.AsType[*lockclient.UnavailableError](err); ok && u.Cause == lockclient.CausePassword {
		fmt.Println("Redis refuses the password")
	}
	// Output: Redis refuses the password
}

// Two programs see the same locks if their keyspaces are equal.
func ExampleConfig_Keyspace() {
	cfg := lockclient.Config{URL: "redis://user:secret@10.0.0.9/2", Prefix: "staging:"}
	fmt.Println(cfg.Keyspace())
	// Output: 10.0.0.9:6379/2/staging:
}

// Unless MajorityOf is set, the URL decides how many servers there are.
func ExampleConfig_Servers() {
	fmt.Println(lockclient.Config{URL: "redis://r1"}.Servers())
	fmt.Println(lockclient.Config{URL: "redis+sentinel://r1,r2,r3/main"}.Servers())
	fmt.Println(lockclient.Config{URL: "redis+sentinel://r1,r2,r3/main", MajorityOf: 5}.Servers())
	// Output:
	// 1
	// 3
	// 5
}

// A Cluster cannot keep a lock exclusive, so it gets none unless you accept the risk.
func ExampleCheckExclusive() {
	cfg := lockclient.Config{URL: "redis+cluster://127.0.0.1:1"}
	fmt.Println("refused:", lockclient.CheckExclusive(context.Background(), cfg) != nil)
	cfg.AllowTwoHolders = true
	fmt.Println("refused:", lockclient.CheckExclusive(context.Background(), cfg) != nil)
	// Output:
	// refused: true
	// refused: false
}
