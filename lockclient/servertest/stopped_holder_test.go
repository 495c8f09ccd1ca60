package servertest_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

func TestMain(m *testing.M) {
	if url := os.Getenv("LOCK_TEST_HOLDER"); url != "" {
		runHolderProcess(url)
		return
	}
	if url := os.Getenv("LOCK_TEST_CONTENDER"); url != "" {
		contender(url)
		return
	}
	testenv.DefaultParallel(12, 8)
	defer testenv.RemoveBinary()
	m.Run()
}

// runHolderProcess is the main function of a process that holds a lock. For each line of input it
// prints the state of the lock, and tries to write.
func runHolderProcess(url string) {
	fail := func(err error) {
		if err != nil {
			fmt.Println(err)
			os.Exit(1)
		}
	}
	ctx := context.Background()
	c, err := lockclient.Start(lockclient.Config{URL: url, TTL: time.Second})
	fail(err)
	l, err := c.Acquire(ctx, "demo")
	fail(err)
	fmt.Println("held", l.Fence())
	resource := redis.NewClient(&redis.Options{Addr: strings.TrimPrefix(url, "redis://")})
	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		written, err := redis.NewScript(lockclient.FenceCheckLua).Run(ctx, resource, []string{"{r}", "{r}:fence"}, l.Fence(), "stale").Bool()
		fmt.Println("valid", l.Valid(), "lost", errors.Is(context.Cause(l.Context()), lockclient.ErrLost),
			"written", written, err, "released", l.Release(ctx))
	}
}

// A holder is suspended for three times its TTL. On resuming it sees that the lock is lost, and the
// fence check rejects its write.
func TestSuspendedHolderLosesLockAndIsFencedOff(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	s := locktest.StartRedis(t)
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), "LOCK_TEST_HOLDER="+s.URL())
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
	})
	lines := bufio.NewScanner(out)
	if !lines.Scan() || !strings.HasPrefix(lines.Text(), "held ") {
		t.Fatalf("the holder printed %q, want a line that starts with \"held\"", lines.Text())
	}
	time.Sleep(500 * time.Millisecond)
	testenv.Suspend(cmd.Process)
	stopped := time.Now()
	c := s.Client(t)
	// With this TTL, the waiter's first heartbeat is not due for 30 seconds.
	l := locktest.Hold(t, c, "demo", lockclient.WithTTL(time.Hour))
	if d := time.Since(stopped); d > 20*time.Second {
		t.Errorf("the waiter got the lock after %v, want at most 20s", d)
	}
	check := redis.NewScript(lockclient.FenceCheckLua)
	admin := s.Admin()
	if ok, err := check.Run(t.Context(), admin, []string{"{r}", "{r}:fence"}, l.Fence(), "fresh").Bool(); err != nil || !ok {
		t.Fatal(ok, err)
	}
	time.Sleep(3*time.Second - time.Since(stopped))
	fmt.Fprintln(in, "now") // the holder reads this as soon as it resumes
	testenv.Resume(cmd.Process)
	if !lines.Scan() {
		t.Fatal("the holder printed nothing after it was resumed")
	}
	want := `valid false lost true written false <nil> released lock "demo" lost: `
	if got := lines.Text(); !strings.HasPrefix(got, want) {
		t.Errorf("the resumed holder's output = %q, want %q", got, want)
	}
	if v := admin.Get(t.Context(), "{r}").Val(); v != "fresh" {
		t.Errorf("stored value = %q, want \"fresh\"", v)
	}
	time.Sleep(300 * time.Millisecond)
	if info := locktest.Must[lockclient.Info](t)(c.Inspect(t.Context(), "demo")); !l.Valid() || info.Fence != l.Fence() || info.Holder == nil {
		t.Errorf("the new holder's Err() = %v and Inspect = %+v, want the lock still held", l.Err(), info)
	}
}

// A grant succeeds only after WaitReplicas replicas have confirmed it.
func TestWaitReplicasGrantsOnlyAfterReplication(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	primary := locktest.StartRedis(t)
	one := func(cfg *lockclient.Config) {
		cfg.WaitReplicas = 1
		cfg.TTL = 8 * time.Second
	}
	c := primary.Client(t, one)
	start := time.Now()
	_, err := c.Acquire(t.Context(), "demo")
	if !errors.Is(err, lockclient.ErrNotReplicated) {
		t.Errorf("Acquire without a replica = %v, want ErrNotReplicated", err)
	}
	if d := time.Since(start); d > 7*time.Second { // the call's timeout is eight seconds
		t.Errorf("the call took %v to fail, want at most 7s", d)
	}
	l, err := primary.Client(t).Acquire(t.Context(), "demo")
	if err != nil {
		t.Errorf("Acquire = %v, want the unreplicated lock to have been released", err)
	}
	host, port, _ := strings.Cut(primary.Addr, ":")
	locktest.StartRedis(t, "--replicaof", host, port)
	for deadline := time.Now().Add(20 * time.Second); !strings.Contains(fmt.Sprint(primary.Do("INFO", "replication")), "state=online"); {
		if time.Now().After(deadline) {
			t.Fatal("the replica did not come online within 20s")
		}
		time.Sleep(20 * time.Millisecond) // Redis is a separate process, so poll
	}
	next := locktest.AcquireInBackground(t, c, "demo")
	l.Release(t.Context())
	won := locktest.ReceiveWithin(t, 10*time.Second, "the next", next)
	if won.Err != nil || !won.Lock.Valid() {
		t.Errorf("with a replica: the waiter's Acquire = %v, %v, want a valid lock", won.Lock, won.Err)
	}
}
