package robustness

import (
	"bufio"
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/internal/base/retry"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/testcluster/redishosts"
)

// A switchFault interrupts a switch on host a, whose Sentinel it uses. That Sentinel prefers the replica on b.
type switchFault struct {
	name string
	// The fault begins within this time after the pause, and lasts between half of longest and longest.
	within, longest time.Duration
	begin           func(t *testing.T, lan *redishosts.Cluster, command *os.Process) (undo func())
}

// Sentinel promotes a replica about 0.2 s after the pause, and announces it about a second later.
var switchFaults = []switchFault{
	{"the replica stalls", 100 * time.Millisecond, 24 * time.Second, func(t *testing.T, lan *redishosts.Cluster, _ *os.Process) func() {
		return freeze(serverProcess(t, lan.Hosts[1], redishosts.Redis))
	}},
	{"SIGKILL", 600 * time.Millisecond, 0, func(_ *testing.T, _ *redishosts.Cluster, command *os.Process) func() {
		_ = command.Kill() // it may have ended
		return func() {}
	}},
	{"SIGKILL, also for the guard", 600 * time.Millisecond, 0, func(_ *testing.T, _ *redishosts.Cluster, command *os.Process) func() {
		_ = exec.Command("pkill", "-KILL", "-P", strconv.Itoa(command.Pid)).Run() // they may have ended
		_ = command.Kill()
		return func() {}
	}},
	{"SIGSTOP", 600 * time.Millisecond, 60 * time.Second, func(_ *testing.T, _ *redishosts.Cluster, command *os.Process) func() {
		return freeze(command)
	}},
	{"the Sentinel crashes", 1300 * time.Millisecond, 20 * time.Second, func(t *testing.T, lan *redishosts.Cluster, _ *os.Process) func() {
		a := lan.Hosts[0]
		_ = serverProcess(t, a, redishosts.Sentinel).Kill()
		return func() {
			if _, err := testenv.StartProcess(a.Command(a.ServerArgs(redishosts.Sentinel)...)); err != nil {
				t.Fatal(err)
			}
		}
	}},
}

// downAfters are values of down-after-milliseconds. With the first, the Sentinels take the old primary for down when
// its pause runs out, and so are slow to demote it. With setup's, they sometimes do. With Sentinel's own, they never do.
var downAfters = []int{7000, 5000, 30000}

// The seed selects the fault, its time, and how soon the Sentinels take a paused primary for down.
func TestInterruptedSwitchLosesNoWrite(t *testing.T) {
	slow.Full(t)
	r := rand.New(rand.NewPCG(slow.Seed(), 2))
	kinds := uint64(len(switchFaults))
	fault := switchFaults[slow.Seed()%kinds]
	delay := time.Duration(r.Float64() * float64(fault.within))
	lasts := time.Duration((1 + r.Float64()) / 2 * float64(fault.longest))
	downAfter := downAfters[slow.Seed()/kinds%uint64(len(downAfters))]
	lan := startServersForSwitch(t, downAfter)
	ctx, stopWriters := context.WithCancel(t.Context())
	defer stopWriters()
	writers := []*writer{{name: "patient", timeout: 2 * time.Minute}, {name: "impatient", timeout: 2 * time.Second}}
	var wg sync.WaitGroup
	for _, w := range writers {
		wg.Go(func() { w.run(ctx, lan) })
	}
	awaitWrites(t, writers)

	command, ended := startSwitchUntilPause(t, lan.Hosts[0])
	time.Sleep(delay)
	undo := fault.begin(t, lan, command)
	time.Sleep(lasts)
	undo()
	<-ended
	awaitWrites(t, writers)
	awaitOnePrimary(t, lan)
	awaitWrites(t, writers)
	stopWriters()
	wg.Wait()

	primary := awaitOnePrimary(t, lan)
	var acknowledged, lost int
	for _, w := range writers {
		kept, _ := mustDo(t, primary, redishosts.Redis, "SMEMBERS", w.name).([]any)
		for _, number := range w.acknowledged {
			acknowledged++
			if !slices.Contains(kept, any(number)) {
				lost++
			}
		}
	}
	t.Logf("seed %d: %s after %v for %v, down-after %d ms: the primary is on %s, and lacks %d of %d acknowledged writes",
		slow.Seed(), fault.name, delay.Round(time.Millisecond), lasts.Round(time.Second), downAfter, primary.Name, lost, acknowledged)
	if lost > 0 {
		t.Errorf("%d acknowledged writes are lost, want none", lost)
	}
	wantSettingsRestored(t, lan, primary)
}

func startServersForSwitch(t *testing.T, downAfterMS int) *redishosts.Cluster {
	lan := redishosts.New(t)
	for i, h := range lan.Hosts {
		h.Install(redishosts.Password, fmt.Sprint("replica-priority ", i+1))
		h.Boot()
	}
	lan.SetUp()
	for _, h := range lan.Hosts {
		mustDo(t, h, redishosts.Sentinel, "SENTINEL", "SET", redishosts.Name, "down-after-milliseconds", downAfterMS)
	}
	awaitOnePrimary(t, lan)
	return lan
}

// startSwitchUntilPause returns when the switch says that it pauses the writes.
func startSwitchUntilPause(t *testing.T, h *redishosts.Host) (command *os.Process, ended <-chan struct{}) {
	cmd := h.Peer("redis", "switch", "--wait", "1m")
	stderr, err := cmd.StderrPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	paused := make(chan struct{})
	done := make(chan struct{})
	go func() {
		defer close(done)
		signalPause := sync.OnceFunc(func() { close(paused) })
		for lines := bufio.NewScanner(stderr); lines.Scan(); {
			t.Log(lines.Text())
			if strings.Contains(lines.Text(), "writes are paused") {
				signalPause()
			}
		}
		t.Log("the switch has ended:", cmd.Wait())
	}()
	select {
	case <-paused:
	case <-done:
		t.Fatal("the switch has ended before its pause")
	}
	return cmd.Process, done
}

// wantSettingsRestored checks that the next command undoes whatever the switch has left in force or in a file.
func wantSettingsRestored(t *testing.T, lan *redishosts.Cluster, h *redishosts.Host) {
	if out, err := h.Peer("redis", "setup").CombinedOutput(); err != nil {
		t.Errorf("peer redis setup on %s: %v\n%s", h.Name, err, out)
	}
	changed := regexp.MustCompile(`min-replicas-to-write [^0]|repl-ping-replica-period \d{3}`)
	for _, h := range lan.Hosts {
		saved, _ := os.ReadFile(h.Path("redis.conf"))
		inForce := fmt.Sprint(mustDo(t, h, redishosts.Redis, "CONFIG", "GET", "*repl*"))
		if setting := changed.FindString(inForce + string(saved)); setting != "" {
			t.Errorf("%s still has %s, want the default", h.Name, setting)
		}
	}
}

// awaitOnePrimary returns the host that all Sentinels name, once the other two are its replicas.
func awaitOnePrimary(t *testing.T, lan *redishosts.Cluster) (primary *redishosts.Host) {
	t.Helper()
	problem := await(2*time.Minute, 500*time.Millisecond, func() string {
		i := slices.IndexFunc(lan.Hosts, func(h *redishosts.Host) bool {
			return len(healthyReplica.FindAllString(h.Info(redishosts.Redis), -1)) == 2
		})
		if i < 0 {
			return "no server has two replicas"
		}
		primary = lan.Hosts[i]
		for _, h := range lan.Hosts {
			if !strings.Contains(h.Info(redishosts.Sentinel), "status=ok,address="+primary.IP+":") {
				return "the Sentinel on " + h.Name + " does not name " + primary.Name
			}
		}
		return ""
	})
	if problem != "" {
		t.Fatal(problem)
	}
	return primary
}

func mustDo(t *testing.T, h *redishosts.Host, port string, args ...any) any {
	t.Helper()
	reply, err := h.Do(port, args...)
	if err != nil {
		t.Fatalf("%v at port %s of %s: %v", args, port, h.Name, err)
	}
	return reply
}

func serverProcess(t *testing.T, h *redishosts.Host, port string) *os.Process {
	_, rest, _ := strings.Cut(h.Info(port), "process_id:")
	var pid int
	if _, err := fmt.Sscan(rest, &pid); err != nil {
		t.Fatalf("read the process ID at port %s of %s: %v", port, h.Name, err)
	}
	process, _ := os.FindProcess(pid) // it always succeeds on Linux
	return process
}

func freeze(p *os.Process) (thaw func()) {
	_ = p.Signal(syscall.SIGSTOP) // it may have ended
	return func() { _ = p.Signal(syscall.SIGCONT) }
}

// A writer is an application on host c that adds numbers to a set. It asks a Sentinel for the primary only after
// a timeout, a broken connection or a READONLY.
type writer struct {
	name    string // also the set's key
	timeout time.Duration

	mu           sync.Mutex
	acknowledged []string
}

func (w *writer) run(ctx context.Context, lan *redishosts.Cluster) {
	const pause = 20 * time.Millisecond
	number := 0
	for attempt := 0; retry.Sleep(ctx, pause); attempt++ {
		reply, _ := lan.Hosts[attempt%len(lan.Hosts)].Do(redishosts.Sentinel, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", redishosts.Name)
		named, isNamed := reply.([]any)
		if !isNamed {
			continue
		}
		rdb := redis.NewClient(&redis.Options{
			Addr: net.JoinHostPort(fmt.Sprint(named[0]), redishosts.Redis), Password: redishosts.Password, Dialer: lan.Hosts[2].Dial,
			Protocol: 2, MaxRetries: -1, ReadTimeout: w.timeout, DisableIdentity: true,
		})
		for isUsable := true; isUsable && retry.Sleep(ctx, pause); number++ {
			err := w.write(ctx, rdb, strconv.Itoa(number))
			isUsable = err == nil || redis.HasErrorPrefix(err, "NOREPLICAS")
		}
		rdb.Close()
	}
}

func (w *writer) write(ctx context.Context, rdb *redis.Client, number string) error {
	if err := rdb.SAdd(ctx, w.name, number).Err(); err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.acknowledged = append(w.acknowledged, number)
	return nil
}

func (w *writer) count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.acknowledged)
}

// awaitWrites waits until each writer has had a further write acknowledged.
func awaitWrites(t *testing.T, writers []*writer) {
	t.Helper()
	for _, w := range writers {
		before := w.count()
		if !testenv.Poll(2*time.Minute, 100*time.Millisecond, func() bool { return w.count() > before }) {
			t.Fatalf("the %s writer has had no write acknowledged for two minutes", w.name)
		}
	}
}
