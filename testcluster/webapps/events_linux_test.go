package webapps

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/testcluster"
)

func TestMain(m *testing.M) {
	defer testenv.RemoveBinary()
	m.Run()
}

// periodSeconds is the period of the example's job.
const periodSeconds = 10

// An event is something that happens to the site under load.
type event struct {
	name string
	// inject causes the event, and returns which requests may fail because of it.
	inject       func(*site, victim) (mayFail func(*request) bool)
	service      service // the service whose leader is the victim
	endsLeader   bool    // the victim loses leadership; all other leaders must keep it
	maySkipJob   bool
	usesRotation bool // see load.usesRotation
}

// A victim is a worker that leads its service.
type victim struct {
	service service
	host    *host
	pid     int
}

func events() []event {
	var all []event
	for _, svc := range services {
		all = append(all,
			event{name: "kill -9 of a worker", inject: killWorker, service: svc, endsLeader: true, maySkipJob: true},
			event{name: "kill -9 of the application", inject: killApplication, service: svc, endsLeader: true, maySkipJob: true},
			event{name: "a reload", inject: reload, service: svc, endsLeader: true, usesRotation: true},
			event{name: "a restart of the agent", inject: restartAgent, service: svc},
		)
	}
	// The restart pauses new locks for longer than the job's period.
	return append(all, event{name: "a restart of Redis", inject: restartRedis, service: services[0], maySkipJob: true})
}

// TestWebExampleKeepsServingDuringFaults prints the table of events and failed requests. All timings are the defaults.
func TestWebExampleKeepsServingDuringFaults(t *testing.T) {
	slow.Full(t)
	testcluster.Namespaces(t, func(w *testcluster.World) {
		s := startSite(w)
		s.checkReadmeRequests()
		var requests []*request
		var requiredPeriods []int64
		for _, e := range events() {
			period := (time.Now().Unix()+2)/periodSeconds + 1
			requests = append(requests, s.measure(e, time.Unix(period*periodSeconds, 0))...)
			if !e.maySkipJob {
				requiredPeriods = append(requiredPeriods, period)
			}
		}
		s.checkCounter(requests)
		for _, svc := range services {
			s.checkJob(svc, requiredPeriods)
			s.checkLeaders(svc)
		}
	})
}

// The PID file is missing, so the reload fails. The old workers must stay in rotation.
func TestFailedReloadLeavesNoDrain(t *testing.T) {
	slow.Full(t)
	testcluster.Namespaces(t, func(w *testcluster.World) {
		s := startSite(w)
		h := s.hosts[0]
		reload := readmeLine(w.TB, h.dir, fastapi.reload)
		output, err := h.shell("rm gunicorn.pid; " + reload).CombinedOutput()
		if err == nil {
			w.Fatalf("the reload succeeded without a PID file, want a failure:\n%s", output)
		}
		s.awaitHealthy()
	})
}

func (s *site) checkReadmeRequests() {
	got := s.hosts[0].run("curl .*relay") + s.hosts[0].run("curl .*counters")
	want := regexp.MustCompile(`^"hello from express, process \d+""hello from fastapi, process \d+"12$`)
	if !want.MatchString(got) {
		s.Fatalf("the README's requests print %s, want %s", got, want)
	}
}

// measure injects e under load just before the job is due, and waits until the site has recovered.
func (s *site) measure(e event, due time.Time) []*request {
	name := fmt.Sprintf("%s (%s)", e.name, e.service.name)
	leaders := map[service]entry{}
	for _, svc := range services {
		leaders[svc] = s.awaitLeader(svc)
	}
	pid := leaders[e.service].pid
	v := victim{e.service, s.hostOf(e.service, pid), pid}
	bystander := s.hosts[(slices.Index(s.hosts, v.host)+1)%len(s.hosts)]

	var mayFail func(*request) bool
	l := &load{site: s, from: bystander, usesRotation: e.usesRotation}
	l.during(func() {
		s.Sleep(time.Until(due) - 400*time.Millisecond)
		l.burst(v.host, v.service)
		mayFail = e.inject(s, v)
		s.awaitHealthy()
		s.Sleep(time.Second)
	})

	failed := 0
	var slowest time.Duration
	for _, r := range l.requests {
		if r.err == nil {
			slowest = max(slowest, r.finished.Sub(r.sentAt))
			continue
		}
		failed++
		if !mayFail(r) {
			s.Errorf("%s: %s %s, sent at %s, failed: %v", name, r.service.name, r.path, r.sentAt.Format(time.StampMilli), r.err)
		}
	}
	s.Logf("| %s | %d | %d | %.1f s |", name, len(l.requests), failed, slowest.Seconds())
	for svc, before := range leaders {
		changed := s.awaitLeader(svc) != before
		want := e.endsLeader && svc == e.service
		if changed != want {
			s.Errorf("after the event %s: leader of the service %s changed = %t, want %t", name, svc.name, changed, want)
		}
	}
	return l.requests
}

func noRequest(*request) bool { return false }

// inFlight returns a predicate for requests that were already sent to the victim's instance and did
// not get an error response.
func (v victim) inFlight() func(*request) bool {
	now := time.Now()
	return func(r *request) bool {
		return r.service == v.service && r.host == v.host && r.dialedAt.Before(now) && r.status <= http.StatusOK
	}
}

// awaitExit waits until the victim's server has noticed that the victim has exited.
func (s *site) awaitExit(v victim) {
	s.await("the worker exits", func() error {
		if syscall.Kill(v.pid, 0) == nil {
			return fmt.Errorf("process %d exists", v.pid)
		}
		return nil
	})
}

func killWorker(s *site, v victim) func(*request) bool {
	must(s.TB, syscall.Kill(v.pid, syscall.SIGKILL))
	s.awaitExit(v)
	return v.inFlight()
}

func killApplication(s *site, v victim) func(*request) bool {
	v.host.servers[v.service].kill()
	s.awaitInstances(v.service, len(s.hosts)-1)
	mayFail := v.inFlight()
	s.awaitLeader(v.service)
	s.Sleep(2 * time.Second)
	v.host.start(v.service)
	return mayFail
}

func reload(s *site, v victim) func(*request) bool {
	v.host.run(v.service.reload)
	s.awaitExit(v)
	return noRequest
}

func restartAgent(s *site, v victim) func(*request) bool {
	v.host.Stop()
	s.Sleep(time.Second) // RestartSec of the systemd unit
	v.host.Restart(nil)
	return noRequest
}

func restartRedis(s *site, _ victim) func(*request) bool {
	redis := s.Redis.(*testredis.Server)
	redis.Shutdown()
	s.Sleep(time.Second) // the agents wait 2 s, which leaves 1 s of slack on a slow machine
	redis.Restart()
	return noRequest
}
