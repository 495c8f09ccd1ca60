//go:build unix

package watch

import (
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/agent/api"
)

// groupOf returns a service with one host for each letter: p is passing, w is warning, c is
// critical, and any other letter is a host without an instance.
func groupOf(letters string, self int) (g api.ServiceGroup) {
	healths := map[rune]api.ServiceHealth{'p': api.HealthPassing, 'w': api.HealthWarning, 'c': api.HealthCritical}
	for i, letter := range letters {
		if health, ok := healths[letter]; ok {
			g.Instances = append(g.Instances, api.ServiceInstance{ID: "web", Node: strconv.Itoa(i), Health: health, Self: i == self})
		}
	}
	return g
}

// In a script, "(" and ")" enclose a run, a duration passes time, "pwp" is a snapshot from the
// agent, and "=pwp" is the input that COMMAND should now get. The first instance is the local one.
func TestWatchHidesOnlyBriefHealthWarningsFromARestartLoop(t *testing.T) {
	t.Parallel()
	const restarted = "ppp ( wpp =ppp ppp ) "
	for name, script := range map[string]string{
		"warning at startup":          "wwp =wwp",
		"local crash after a run":     "ppp ( ) 1s wpp =wpp",
		"crash during a deployment":   "ppp ( ) 1s wpp ( ) 2s ppp ( ) 2s ppw =ppw",
		"second local restart":        "ppp ( ) 1s wpp ( ) ppp ( ) 1s wpp =wpp ppp ppw =ppp",
		"rollout behind a proxy":      "ppp ( pwp =pwp ) ppw =ppw ( ) pwp =pwp ( ) ppw =ppw",
		"crashes on a quiet cluster":  restarted + "30s wpp =wpp ( ) wwp =wwp",
		"run on a quiet cluster":      restarted + "30s ( pwp =pwp )",
		"lasting warnings":            restarted + "pwp 10s pww 19s =ppp 1s =pwp 10s =pww",
		"lasting warning during runs": restarted + "pwp 20s ( ) pwp ( 10s =pwp )",
		"end of a delivered warning":  restarted + "pwp 30s ( ) ppp =ppp",
		"short warning":               restarted + "pwp 29s ppp 1s =ppp",
		"other changes":               restarted + "pwp pcp =pcp pwp =pwp p-p =pp p-pw =ppw",
		"flapping on another host":    "ppp ( ) pwp ppp pwp ppp pwp =ppp pww =ppw ppp 30s pwp =pwp",
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var got string
				d := newWarningDamper(0, func(g api.ServiceGroup) error {
					got = "="
					for _, inst := range g.Instances {
						got += string(inst.Health[:1])
					}
					return nil
				})
				defer d.stop()
				var endRun func()
				steps := strings.Fields(script)
				for i, step := range steps {
					switch pause, err := time.ParseDuration(step); {
					case err == nil:
						time.Sleep(pause)
						synctest.Wait()
					case step == "(":
						endRun = d.beginRun()
					case step == ")":
						endRun()
					case step[0] == '=':
						d.mu.Lock()
						if got != step {
							t.Errorf("after %v: COMMAND gets %s, want %s", steps[:i], got, step)
						}
						d.mu.Unlock()
					default:
						_ = d.put(groupOf(step, 0))
					}
				}
			})
		})
	}
}

// A restartLoop is a cluster in which each host's COMMAND restarts one instance.
type restartLoop struct {
	run, stopAfter, down time.Duration // stopAfter counts from the start of the run
	splay                time.Duration
	lock                 bool
	remote               bool // the instances are on other hosts than the watches
}

// runs returns the number of runs until the cluster is at rest, or limit.
func (l restartLoop) runs(hosts, limit int) int {
	var mu sync.Mutex
	var queues []*triggerQueue
	letters := []byte(strings.Repeat("p", hosts))
	set := func(host int, letter byte) {
		mu.Lock()
		defer mu.Unlock()
		letters[host] = letter
		for self, q := range queues {
			if l.remote {
				self = -1
			}
			_ = q.damper.put(groupOf(string(letters), self))
		}
	}
	for range hosts {
		q := &triggerQueue{changed: make(chan struct{}, 1)}
		q.damper = newWarningDamper(l.splay, q.putService)
		queues = append(queues, q)
	}
	set(0, 'p')
	slots := make(chan struct{}, hosts)
	if l.lock {
		slots = make(chan struct{}, 1)
	}
	runs := 0
	mayRun := func() bool {
		mu.Lock()
		defer mu.Unlock()
		runs = min(runs+1, limit)
		return runs < limit
	}
	var all sync.WaitGroup
	for host, q := range queues {
		all.Go(func() {
			time.Sleep(time.Duration(host) * 413 * time.Millisecond)
			for handled := ""; ; {
				select {
				case <-q.changed:
				case <-time.After(time.Hour):
					return
				}
				time.Sleep(l.splay * time.Duration(host) / time.Duration(hosts))
				slots <- struct{}{}
				if key := q.peek().key; key != handled && mayRun() {
					handled = key
					endRun := q.damper.beginRun()
					all.Go(func() {
						time.Sleep(l.stopAfter)
						set(host, 'w')
						time.Sleep(l.down)
						set(host, 'p')
					})
					time.Sleep(l.run)
					endRun()
				}
				<-slots
			}
		})
	}
	all.Wait()
	return runs
}

func TestWatchesThatRestartTheirServiceDoNotLoop(t *testing.T) {
	t.Parallel()
	const s = time.Second
	for name, loop := range map[string]restartLoop{
		"waits for the server":    {run: s + s/10, down: s},
		"returns before it is up": {run: s / 10, down: 25 * s},
		"returns before it stops": {run: s / 10, stopAfter: 20 * s, down: 3 * s},
		"lock":                    {run: 9 * s, down: 10 * s, lock: true},
		"lock and a long command": {run: 60 * s, stopAfter: 58 * s, down: 3 * s, lock: true},
		"splay":                   {run: s, down: 20 * s, splay: 120 * s},
		"restarts another host":   {run: s, down: 2*s + s/10, remote: true},
	} {
		for _, hosts := range []int{3, 10} {
			t.Run(fmt.Sprintf("%s, %d hosts", name, hosts), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					limit := hosts * (2*hosts + 4) // the start and end of one warning for each instance, and a few more
					if loop.stopAfter > loop.run {
						limit *= 2 // the first restart after a run looks like a deployment
					}
					got := loop.runs(hosts, limit)
					if got < hosts || got == limit {
						t.Errorf("COMMAND ran %d times, want %d to %d", got, hosts, limit-1)
					}
				})
			})
		}
	}
}
