package webapps

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/base/retry"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/testcluster"
)

const (
	// allowance is how long clients and other agents wait for an agent that is restarting.
	allowance = 5 * time.Second
	// callInterval is how long a caller pauses between a response and its next request.
	callInterval = 400 * time.Millisecond
)

// A restart stops some agents, or Redis, and starts them again.
type restart struct {
	name   string
	agents []*host
	kill   bool // whether the agents get SIGKILL instead of SIGTERM
	redis  bool
	pause  time.Duration // between the stop and the start
}

// TestQuickRestartsFailNoRequest restarts the agents and Redis under load, while workers are being replaced. No
// request may fail, except for those that a caller exempts. All timings are the defaults.
func TestQuickRestartsFailNoRequest(t *testing.T) {
	slow.Full(t)
	requirePrograms(t, "nginx", "jq")
	testcluster.Namespaces(t, func(w *testcluster.World) {
		// With --preload, a new worker boots quickly enough to find its agent still down.
		s := startSite(w, "GUNICORN_CMD_ARGS=--preload")
		webHost := s.hosts[len(s.hosts)-1] // the last to return when all agents restart
		s.prepareCallers(webHost)

		var restarts []restart
		for _, h := range s.hosts {
			restarts = append(restarts,
				restart{name: "an immediate restart of " + h.Name, agents: []*host{h}},
				restart{name: "a restart of " + h.Name, agents: []*host{h}, pause: time.Second},
			)
		}
		restarts = append(restarts,
			restart{name: "kill -9 of " + webHost.Name, agents: []*host{webHost}, kill: true, pause: time.Second},
			restart{name: "a restart of all agents", agents: s.hosts, pause: time.Second},
			restart{name: "a restart of Redis", redis: true, pause: time.Second},
		)

		totals := map[string]tally{}
		for _, r := range restarts {
			o, calls := s.restartUnderLoad(r)
			s.checkCalls(o, calls, totals)
		}
		for _, row := range slices.Sorted(maps.Keys(totals)) {
			s.Logf("| %s | %s |", row, totals[row])
		}
		for _, svc := range services {
			s.checkJob(svc, nil) // a worker that is being replaced may take its period with it
			s.checkLeaders(svc)
		}
	})
}

// An outage is a completed restart, with its start and end times.
type outage struct {
	restart
	began, ended time.Time
}

// affectsLookup reports whether the caller's own agent was down or had only just started.
func (o outage) affectsLookup(c call) bool {
	return slices.Contains(o.agents, c.host) && c.overlaps(o.began, o.ended.Add(allowance))
}

// affectsLock reports whether Redis or the caller's own agent was down, or locks were paused after Redis's restart.
func (o outage) affectsLock(c call) bool {
	if o.redis {
		return c.overlaps(o.began, o.ended.Add(lockclient.DefaultTTL))
	}
	return slices.Contains(o.agents, c.host) && c.overlaps(o.began, o.ended)
}

// restartUnderLoad performs the restart r while replacing some of the example's workers on an
// affected host.
func (s *site) restartUnderLoad(r restart) (outage, []call) {
	recycled := s.hosts[0]
	if len(r.agents) > 0 {
		recycled = r.agents[0]
	}
	o := outage{restart: r}
	calls := s.callDuring(func() {
		s.Sleep(time.Second)
		o.began = time.Now()
		s.takeDown(r)
		must(s.TB, recycled.signal("gunicorn.pid", syscall.SIGTTIN))           // adds a worker
		must(s.TB, recycled.signal(".pm2/pids/express-0.pid", syscall.SIGINT)) // pm2 replaces the worker
		s.Sleep(r.pause)
		s.bringUp(r)
		o.ended = time.Now()
		s.Sleep(allowance + time.Second) // an instance must not vanish when its grace ends
	})

	s.retireWorker(recycled)
	s.awaitHealthy()
	s.awaitInstances(web, 1)
	return o, calls
}

// retireWorker stops the oldest FastAPI worker on h. It must not run under load, because uvicorn
// drops unread requests when it stops. If the newest worker has failed to boot, gunicorn exits, and
// retireWorker starts it again so that the remaining restarts can be measured.
func (s *site) retireWorker(h *host) {
	log := filepath.Join(h.dir, fastapi.name+".out")
	output, err := os.ReadFile(log)
	must(s.TB, err)
	if !strings.Contains(string(output), "Application startup failed") {
		must(s.TB, h.signal("gunicorn.pid", syscall.SIGTTOU))
		return
	}
	s.Errorf("a new worker shut down gunicorn on %s:\n%s", h.Name, output)
	h.servers[fastapi].kill()
	must(s.TB, os.Remove(log))
	must(s.TB, os.RemoveAll(filepath.Join(h.dir, "gunicorn.pid")))
	h.start(fastapi)
}

func (s *site) takeDown(r restart) {
	if r.redis {
		s.Redis.(*testredis.Server).Shutdown()
	}
	for _, h := range r.agents {
		if r.kill {
			h.Kill()
		} else {
			h.Stop()
		}
	}
}

func (s *site) bringUp(r restart) {
	if r.redis {
		s.Redis.(*testredis.Server).Restart()
	}
	for _, h := range r.agents {
		h.Restart(nil)
	}
}

// A call is the outcome of one request of a caller.
type call struct {
	caller           caller
	host             *host
	sentAt, finished time.Time
	err              error
}

func (c call) overlaps(from, to time.Time) bool { return c.finished.After(from) && c.sentAt.Before(to) }

// callDuring runs every caller on every host until event returns, and then waits for the responses.
// Each has one request in flight at most, so that a slow machine cannot build up a backlog.
func (s *site) callDuring(event func()) []call {
	var calls []call
	var mu sync.Mutex
	var running sync.WaitGroup
	ctx, stop := context.WithCancel(s.Context())
	defer stop()
	for i, caller := range callers {
		for _, h := range s.hosts {
			running.Go(func() {
				offset := callInterval * time.Duration(i) / time.Duration(len(callers))
				for pause := offset; retry.Sleep(ctx, pause); pause = callInterval {
					c := call{caller: caller, host: h, sentAt: time.Now()}
					c.err = caller.send(h)
					c.finished = time.Now()
					mu.Lock()
					calls = append(calls, c)
					mu.Unlock()
				}
			})
		}
	}
	event()
	stop()
	running.Wait()
	return calls
}

// checkCalls fails for each failed call that is not exempt, and adds all calls to their rows in totals.
func (s *site) checkCalls(o outage, calls []call, totals map[string]tally) {
	var required tally
	for _, c := range calls {
		row := c.caller.name
		report := s.Errorf
		if c.caller.exempt != nil && c.caller.exempt(o, c) {
			row += " (exempt)"
			report = s.Logf
		} else {
			required = required.with(c)
		}
		totals[row] = totals[row].with(c)
		if c.err != nil {
			report("%s: %s on %s, sent at %+.2f s, failed at %+.2f s: %v",
				o.name, row, c.host.Name, c.sentAt.Sub(o.began).Seconds(), c.finished.Sub(o.began).Seconds(), c.err)
		}
	}
	s.Logf("| %s, at %s for %.1f s | %s |", o.name, o.began.Format(time.StampMilli), o.ended.Sub(o.began).Seconds(), required)
}

// A tally summarizes calls.
type tally struct {
	sent, failed int
	slowest      time.Duration // the slowest successful call
}

func (t tally) with(c call) tally {
	t.sent++
	if c.err != nil {
		t.failed++
	} else {
		t.slowest = max(t.slowest, c.finished.Sub(c.sentAt))
	}
	return t
}

func (t tally) String() string {
	return fmt.Sprintf("%d / %d, %.1f s", t.failed, t.sent, t.slowest.Seconds())
}
