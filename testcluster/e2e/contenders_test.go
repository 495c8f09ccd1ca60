//go:build unix

package e2e

import (
	"errors"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/peerhq/peer/internal/testkit/testenv"
)

// contenders run peer lock again and again on each host: half of them directly, half through
// their agent.
type contenders struct {
	w       *World
	nodes   []*Node
	section *testenv.Section
	dir     string // contains a marker file for each mode in which a contender got the lock
	r       *rand.Rand
	loops   []*exec.Cmd
}

// contendedTTL is shorter than the critical section, so a holder that is not stopped in time
// overlaps with the next one.
const contendedTTL = 3 * time.Second

var lockModes = []string{"through an agent", "directly"}

// checkBothModes fails the test if either mode never got the lock. Waiters are served in order, so
// once there have been a few grants per contender, a missing mode cannot be bad luck.
func (c *contenders) checkBothModes() {
	for _, way := range lockModes {
		if _, err := os.Stat(filepath.Join(c.dir, way)); err != nil && c.section.Entries() >= 3*len(c.nodes) {
			c.w.Errorf("no contender of the kind %s entered the critical section", way)
		}
	}
}

// round replaces all contenders, since their hosts may have moved, and breaks Redis for a
// while. The lock must change hands before and after that.
func (c *contenders) round() {
	if c.loops != nil {
		c.progress()
	}
	c.kill()
	for i, n := range c.nodes {
		args := c.section.Args(2*contendedTTL, "lock", "--ttl", contendedTTL.String(), "soak")
		args = slices.Insert(args, slices.Index(args, "--")+1, "sh", "-c", `: >"$0"; exec "$@"`, filepath.Join(c.dir, lockModes[i%2]))
		lock := n.Command(args...)
		loop := exec.Command("sh", append([]string{"-c", `while kill -0 $PPID; do "$0" "$@"; sleep 1; done`}, lock.Args...)...)
		loop.Env = lock.Env
		loop.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
		if i%2 == 0 {
			loop.Env = append(loop.Env, "PEER_REDIS_URL=")
		}
		if err := loop.Start(); err != nil {
			c.w.Fatal(err)
		}
		c.loops = append(c.loops, loop)
	}
	c.progress()
	redis := c.w.Redis
	faults := []func(){redis.Stall, redis.Cut, redis.Reset, redis.Pause, func() { redis.Slow(contendedTTL / 2) }}
	faults[c.r.IntN(len(faults))]()
	c.w.Sleep(time.Duration(c.r.Int64N(int64(2 * contendedTTL))))
	redis.Resume()
	redis.Heal()
	c.progress()
}

func (c *contenders) progress() {
	c.w.Helper()
	before := c.section.Entries()
	c.w.Eventually(5*contendedTTL, "the lock changes hands", func() error {
		if c.section.Entries() == before {
			return errors.New("nobody has entered")
		}
		return nil
	})
}

// kill sends SIGKILL to every contender.
func (c *contenders) kill() {
	for _, loop := range c.loops {
		syscall.Kill(-loop.Process.Pid, syscall.SIGKILL)
		loop.Wait()
	}
	c.loops = nil
}
