package testcluster_test

import (
	"errors"
	"math/rand/v2"
	"os/exec"
	"syscall"
	"time"

	"github.com/peerhq/peer/testcluster"
)

// contenders run peer lock again and again on each host: half of them directly, half through
// their agent.
type contenders struct {
	w       *World
	nodes   []*Node
	section *testcluster.Section
	r       *rand.Rand
	loops   []*exec.Cmd
}

// contendedTTL is shorter than a stay in the section, so that a holder that is not stopped
// in time meets the next one.
const contendedTTL = 3 * time.Second

// round replaces all contenders, since their hosts may have moved, and breaks the Redis for a
// while. The lock must change hands before and after that.
func (c *contenders) round() {
	if c.loops != nil {
		c.progress()
	}
	c.kill()
	for i, n := range c.nodes {
		lock := n.Command(c.section.Args(2*contendedTTL, "lock", "--ttl", contendedTTL.String(), "soak")...)
		loop := exec.Command("sh", append([]string{"-c", `while kill -0 $PPID; do "$0" "$@"; sleep 1; done`}, lock.Args...)...)
		loop.Env, loop.SysProcAttr = lock.Env, &syscall.SysProcAttr{Setpgid: true}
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

// kill is kill -9 of each peer lock.
func (c *contenders) kill() {
	for _, loop := range c.loops {
		syscall.Kill(-loop.Process.Pid, syscall.SIGKILL)
		loop.Wait()
	}
	c.loops = nil
}
