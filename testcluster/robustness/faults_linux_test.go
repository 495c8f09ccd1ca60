package robustness

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/testcluster/redishosts"
)

// inject returns when all faults have ended.
func (c *cluster) inject(faults []Fault) {
	var wg sync.WaitGroup
	for _, f := range faults {
		wg.Go(func() {
			time.Sleep(f.At)
			f.Host = c.resolve(f.Host)
			c.logf("fault", "begin %v", f)
			start := c.now()
			undo := c.begin(f, c.host(f.Host))
			time.Sleep(f.Lasts)
			undo()
			c.logf("fault", "end %v", f)
			f.At = start
			f.Lasts = c.now() - start
			c.add(func(h *History) { h.Faults = append(h.Faults, f) })
		})
	}
	wg.Wait()
}

func (c *cluster) host(name string) *host { return c.hosts[slices.Index(Hosts, name)] }

// resolve returns the host that has had a role most recently. A host's name stands for itself.
func (c *cluster) resolve(role string) string {
	h := c.snapshot()
	primary := Hosts[0]
	for _, s := range h.Samples {
		for _, host := range Hosts {
			if s.Servers[host].IsPrimary && len(s.Servers[host].Replicas) > 0 {
				primary = host
			}
		}
	}
	switch role {
	case OnPrimary:
		return primary
	case OnReplica:
		return NextHost(primary)
	case OnLeader:
		leaders := h.holdsOf(Leader)
		return leaders[len(leaders)-1].Host
	}
	return role
}

// begin starts a fault. Commands may fail, because another fault can be in their way.
func (c *cluster) begin(f Fault, h *host) (undo func()) {
	switch f.Kind {
	case Power:
		h.powerOff()
		return h.powerOn
	case Kill:
		return stopUnit(h, f.What, syscall.SIGKILL)
	case Stop:
		return stopUnit(h, f.What, syscall.SIGTERM)
	case Freeze:
		h.signal(f.What, syscall.SIGSTOP)
		return func() { h.signal(f.What, syscall.SIGCONT) }
	case Wipe:
		enable := stopUnit(h, "redis", syscall.SIGKILL)
		h.mu.Lock()
		defer h.mu.Unlock()
		h.Wipe()
		return enable
	case Overlap:
		return c.startSecondRedis(h, f.At)
	case Stuck:
		return c.blockSnapshots(h)
	case Flush:
		reply, err := h.Do(redishosts.Redis, "FLUSHALL")
		c.logf(h.Name+"/flush", "%v %v", reply, err)
	case Evict:
		for _, setting := range [][2]string{{"maxmemory-policy", f.What}, {"maxmemory", "1"}, {"maxmemory", "0"}, {"maxmemory-policy", "noeviction"}} {
			reply, err := h.Do(redishosts.Redis, "CONFIG", "SET", setting[0], setting[1])
			c.logf(h.Name+"/evict", "%v: %v %v", setting, reply, err)
		}
	case Failover:
		reply, err := h.Do(redishosts.Sentinel, "SENTINEL", "FAILOVER", redishosts.Name)
		c.logf(h.Name+"/failover", "%v %v", reply, err)
	case Switch:
		return c.startSwitch(h, f.What)
	case Backup:
		args := []string{"BGSAVE"}
		if f.What == "rdb" {
			args = []string{"--rdb", h.Path("backup.rdb")}
		}
		c.runOnce(h, "backup", append([]string{"timeout", "10", "redis-cli", "--no-auth-warning", "-a", redishosts.Password}, args...)...)
	default:
		return c.dropPackets(f, h)
	}
	return func() {}
}

func stopUnit(h *host, name string, sig syscall.Signal) (enable func()) {
	enable = h.disable(name, sig)
	h.awaitExit(name)
	return enable
}

// startSwitch returns a function that sends the switch the signal with this name, if any, and waits for it.
func (c *cluster) startSwitch(h *host, signal string) (end func()) {
	cmd := c.loggedCommand(h, "switch", testenv.Binary(c.t), "redis", "switch", "--wait", "10s")
	if err := cmd.Start(); err != nil {
		c.t.Error(err)
		return func() {}
	}
	return func() {
		if sig := unix.SignalNum("SIG" + signal); sig != 0 {
			_ = cmd.Process.Signal(sig) // it may have ended
		}
		c.logf(h.Name+"/switch", "[%v]", cmd.Wait())
	}
}

func (c *cluster) runOnce(h *host, name string, args ...string) {
	c.logf(h.Name+"/"+name, "[%v]", c.loggedCommand(h, name, args...).Run())
}

func (c *cluster) loggedCommand(h *host, name string, args ...string) *exec.Cmd {
	cmd := h.Command(args...)
	cmd.Env = h.Env()
	cmd.Stdout = &logWriter{recorder: c.recorder, source: h.Name + "/" + name}
	cmd.Stderr = cmd.Stdout
	return cmd
}

// startSecondRedis starts a server from h's snapshot on a spare port. takeOver kills the first server, lets the
// second one serve its address for a time to live, and then returns to the first.
func (c *cluster) startSecondRedis(h *host, at time.Duration) (takeOver func()) {
	port := strconv.Itoa(7000 + int(at/time.Second)%900)
	cmd := c.loggedCommand(h, "second-redis", append(h.ServerArgs(redishosts.Redis), "--port", port, "--logfile", "")...)
	ended, err := testenv.StartProcess(cmd)
	if err != nil {
		c.t.Error(err)
		return func() {}
	}
	return func() {
		defer stopUnit(h, "redis", syscall.SIGKILL)()
		reply, err := h.Do(port, "CONFIG", "SET", "port", redishosts.Redis)
		c.logf(h.Name+"/overlap", "%v %v", reply, err)
		time.Sleep(TTL)
		_ = cmd.Process.Kill() // a loss of power may have ended it
		<-ended
	}
}

// blockSnapshots restarts Redis with a directory in its snapshot's place. The restart makes it ask for a
// full sync, which then fails again and again, as on a full disk.
func (c *cluster) blockSnapshots(h *host) (undo func()) {
	defer stopUnit(h, "redis", syscall.SIGKILL)()
	snapshot := h.Path("data/dump.rdb")
	remove := func() {
		if err := os.Remove(snapshot); err != nil && !errors.Is(err, fs.ErrNotExist) {
			c.t.Error(err)
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	remove()
	if err := os.Mkdir(snapshot, 0o700); err != nil {
		c.t.Error(err)
	}
	return remove
}

func (c *cluster) dropPackets(f Fault, h *host) (undo func()) {
	var matches []string
	switch {
	case f.Kind == Lossy:
		matches = []string{"numgen random mod 100 < " + f.What}
	case f.Kind == MTU:
		matches = []string{"tcp dport 6379 ip length > " + f.What}
	case f.What == "all":
		matches = []string{""}
	default:
		matches = []string{"meta l4proto { tcp, udp } th sport " + f.What, "meta l4proto { tcp, udp } th dport " + f.What}
	}
	var undos []func()
	for _, other := range c.hosts {
		isSpared := f.Kind == Bridge && other.Name != NextHost(h.Name)
		if other == h || isSpared {
			continue
		}
		for _, match := range matches {
			if f.Kind != Deaf {
				undos = append(undos, c.lan.Drop(h.Machine, other.Machine, match))
			}
			if f.Kind != Mute && f.Kind != MTU {
				undos = append(undos, c.lan.Drop(other.Machine, h.Machine, match))
			}
		}
	}
	return func() {
		for _, undo := range undos {
			undo()
		}
	}
}
