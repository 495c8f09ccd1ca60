package servertest_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// The manual promises that a command survives a Redis outage of almost TTL/2 minus its grace
// period. In the worst case, the outage starts when a renewal is due (TTL/3 into the lease) and
// ends just after a failed attempt (TTL/6 before the next one).
func TestHoldersKeepTheirLocksDuringAShortRedisOutage(t *testing.T) {
	slow.Simulation(t)
	for name, begin := range map[string]func(testredis.Redis) (end func()){
		"refused": func(r testredis.Redis) func() { r.Cut(); return r.Heal },
		"silent":  func(r testredis.Redis) func() { r.Stall(); return r.Heal },
	} {
		for _, ttl := range []time.Duration{15 * time.Second, 30 * time.Second} {
			t.Run(fmt.Sprint(name, "/", ttl), func(t *testing.T) {
				locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
					const grace, holders, step = 5 * time.Second, 30, 100 * time.Millisecond
					w.TTL = ttl
					var locks []*lockclient.Lock
					for i := range holders { // staggers the holders' renewals
						locks = append(locks, locktest.Hold(t, w.Client(fmt.Sprint("host ", i)), fmt.Sprint("demo ", i)))
						time.Sleep(ttl / holders)
					}
					time.AfterFunc(ttl/2-grace-step, begin(w.Redis))
					for start := time.Now(); time.Since(start) < ttl; time.Sleep(step) {
						for i, l := range locks {
							if left := time.Until(l.Deadlines(grace).Kill); left < grace {
								t.Fatalf("after %v, the lease of holder %d has only %v left, so its command would get TERM", time.Since(start), i, left)
							}
						}
					}
				})
			})
		}
	}
}
