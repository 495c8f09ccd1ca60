package servertest_test

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
)

// contenderTTL is the TTL of the contenders' locks.
const contenderTTL = time.Second

// A contenderReport is a contender's report of one operation. Times are wall clock times in ns,
// because the contender is another process.
type contenderReport struct {
	Key        string
	Begin      bool
	Fence      uint64
	Call, Done int64
	Failed     string
}

// contender is a process that acquires and releases locks until its standard input is closed.
func contender(url string) {
	id, err := strconv.Atoi(os.Getenv("LOCK_TEST_ID"))
	if err != nil {
		panic(err)
	}
	c, err := lockclient.Start(lockclient.Config{URL: url, TTL: contenderTTL, Node: fmt.Sprint("p", id)})
	if err != nil {
		panic(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		cancel()
	}()
	out := json.NewEncoder(os.Stdout)
	work(ctx, contenderTTL, c, id, []string{"k", "l"}, func(o operation, call, done time.Time) {
		_ = out.Encode(contenderReport{Key: o.key, Begin: o.begin, Fence: o.fence, Call: call.UnixNano(), Done: done.UnixNano()})
	}, func(err error) { _ = out.Encode(contenderReport{Failed: err.Error()}) })
	c.Close()
}

// startContender starts a contender process and records its operations in h. Calling stop ends the
// process and waits for it to exit.
func startContender(t *testing.T, h *history, url string, id int) (cmd *exec.Cmd, stop func()) {
	t.Helper()
	cmd = exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), "LOCK_TEST_CONTENDER="+url, fmt.Sprint("LOCK_TEST_ID=", id))
	cmd.Stderr = os.Stderr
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
	t.Cleanup(func() { _ = cmd.Process.Kill() })
	done := make(chan struct{})
	go func() {
		defer close(done)
		lines := bufio.NewScanner(out)
		for lines.Scan() {
			var l contenderReport
			if err := json.Unmarshal(lines.Bytes(), &l); err != nil || l.Failed != "" {
				t.Errorf("contender %d reported a failure or invalid JSON: %s (decoding error: %v)", id, lines.Text(), err)
				continue
			}
			h.add(operation{key: l.Key, client: id, begin: l.Begin, fence: l.Fence}, time.Unix(0, l.Call), time.Unix(0, l.Done))
		}
	}()
	return cmd, sync.OnceFunc(func() {
		in.Close()
		<-done
		if err := cmd.Wait(); err != nil {
			t.Errorf("contender process %d failed: %v", id, err)
		}
	})
}

// Competing processes are suspended at random, one at a time, for up to twice the TTL. The history
// must remain linearizable.
func TestHistoryOfStoppedProcessesIsLinearizable(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	r := testredis.Start(t)
	h := &history{start: time.Now().Round(0)} // without its monotonic part
	var all []*exec.Cmd
	var stops []func()
	for i := range 5 {
		cmd, stop := startContender(t, h, "redis://"+r.Addr(), i+1)
		all = append(all, cmd)
		stops = append(stops, stop)
	}
	length := 12 * time.Second
	if testing.Short() {
		length = 5 * time.Second
	}
	random := testenv.NewRand(0)
	var faults []string
	for end := time.Now().Add(length); time.Now().Before(end); {
		victim := random.IntN(len(all))
		d := random.Duration(2 * contenderTTL)
		_ = testenv.Suspend(all[victim].Process)
		time.Sleep(d)
		_ = testenv.Resume(all[victim].Process)
		faults = append(faults, fmt.Sprintf("%d stopped for %v", victim+1, d))
		time.Sleep(random.Duration(contenderTTL / 2))
	}
	for _, stop := range stops {
		stop()
	}
	h.check(t, exclusion, faults, 5)
}
