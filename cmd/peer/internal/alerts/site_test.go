package alerts

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/app/jobs/jobapi"
	"github.com/peerhq/peer/internal/base/warning"
)

var hostNames = []string{"a", "b", "c"}

// A site is a cluster of fake agents with one recipient. It does no I/O.
type site struct {
	*testing.T
	hosts    map[string]*host
	jobs     map[string]api.Job
	byHand   bool                         // each job's last run was by hand
	services map[string]map[string]string // the health of each service's instance on each host
	election api.WorkState                // of the election db; empty if it has no candidates

	suspensions []api.Suspension
	log         jobapi.AlertLog
	redisDown   bool
	mailerErr   error
	remind      time.Duration
	onMessage   func(body string) // also gets the messages that fail
	beforeLook  func()            // runs whenever an agent is asked for its problems
}

type host struct {
	state     api.State
	agentDown bool
	isRefused bool     // the user of its cron line is no operator
	warnings  []string // the codes that only this host sees
	stored    []byte
}

func (h *host) read() (log hostLog) {
	_ = json.Unmarshal(h.stored, &log) // empty at first
	return log
}

func (h *host) update(next func() (hostLog, error)) error {
	log, err := next()
	h.stored = encode(log)
	return err
}

func withSite(t *testing.T, scenario func(*site)) {
	synctest.Test(t, func(t *testing.T) {
		s := &site{T: t, hosts: map[string]*host{}, jobs: map[string]api.Job{}, services: map[string]map[string]string{}, remind: 24 * time.Hour}
		for _, name := range hostNames {
			s.hosts[name] = &host{state: api.StateAlive}
		}
		s.expect("all is well", "")
		scenario(s)
	})
}

// runJob ends a run of the job name.
func (s *site) runJob(name string, code int) {
	job := api.Job{Name: name, LastRun: &api.Run{Node: "b", Fence: 7, Outcome: api.RunExited, ExitCode: &code, Ended: new(time.Now())}}
	if code != 0 {
		job.Problem = api.RunFailed
	}
	s.jobs[name] = job
}

// setInstances sets the health of the service's instances on a, b and c: + is passing, - is critical, and a space is none.
func (s *site) setInstances(service, health string) {
	s.services[service] = map[string]string{}
	for i, mark := range health {
		if mark != ' ' {
			s.services[service][hostNames[i]] = string(mark)
		}
	}
}

func (s *site) isAlive(name string) bool {
	return s.hosts[name].state == api.StateAlive && !s.hosts[name].agentDown
}

// count returns how many instances of service have this health, on the live hosts.
func (s *site) count(service, health string) (n int) {
	for name, h := range s.services[service] {
		if h == health && s.isAlive(name) {
			n++
		}
	}
	return n
}

type fakeAgent struct {
	*site
	name string
}

func (a fakeAgent) Alerts(context.Context) (api.Alerts, error) {
	if a.beforeLook != nil {
		a.beforeLook()
	}
	if a.hosts[a.name].agentDown {
		return api.Alerts{}, &api.UnreachableError{Err: errors.New("connection refused")}
	}
	out := api.Alerts{Node: a.name, HasRedis: true, Suspensions: a.suspensions}
	raise := func(code, subject string) {
		text := fmt.Sprintf("%s at %v\nRESOLVED forged: line", code, time.Now().Unix())
		out.Problems = append(out.Problems, describe.Raise(code, subject, text, "repair it"))
	}
	missing := 0
	for _, name := range hostNames {
		switch state := a.hosts[name].state; {
		case a.isAlive(name):
			out.Alive = append(out.Alive, name)
		case state == api.StateLeft:
			out.Rebooting = append(out.Rebooting, name)
		case state == api.StateSuspect && !a.hosts[name].agentDown:
			raise(warning.Suspect, name)
		default:
			raise(warning.Failed, name)
		}
		if !a.isAlive(name) && name != a.name && a.hosts[name].state != api.StateLeft {
			missing++
		}
	}
	isMinority := missing >= max(len(out.Alive), 1)
	if isMinority {
		out.Problems = append(out.Problems, describe.NewProblem(api.SubjectAgent, a.name, "", "it sees too few members"))
		out.Problems[len(out.Problems)-1].Code = warning.CutOff
		out.Unknown = []api.SubjectKind{api.SubjectMember, api.SubjectService, api.SubjectElection, api.SubjectWarning}
	}
	for _, name := range slices.Sorted(maps.Keys(a.services)) {
		switch passing := a.count(name, "+"); {
		case len(a.services[name]) > 0 && passing == 0:
			raise(warning.ServiceDown, name)
		case a.count(name, "-") > 0:
			raise(warning.ServiceDegraded, name)
			out.Degraded = append(out.Degraded, api.DegradedService{Name: name, InRotation: passing})
		}
		if isMinority && a.services[name][a.name] == "-" {
			out.FirstHand = append(out.FirstHand, "service/"+name)
		}
	}
	for _, code := range a.hosts[a.name].warnings {
		raise(code, code)
	}
	for _, s := range a.suspensions {
		out.Suspended = append(out.Suspended, "election/"+s.Name)
	}
	if a.redisDown {
		raise(warning.Redis, a.name)
		out.Unknown = append(out.Unknown, api.SubjectJob, api.SubjectSuspension, api.SubjectElection, api.SubjectWarning)
		return out, nil
	}
	if a.election == api.WorkFailing {
		raise(warning.ElectionFailing, "db")
	}
	for _, name := range slices.Sorted(maps.Keys(a.jobs)) {
		if code := map[api.RunProblem]string{api.RunFailed: warning.JobFailed, api.RunOverdue: warning.JobOverdue}[a.jobs[name].Problem]; code != "" {
			raise(code, name)
		}
	}
	return out, nil
}

func (a fakeAgent) AlertLog(context.Context, string) (log jobapi.AlertLog, err error) {
	if a.hosts[a.name].isRefused {
		return log, api.KindNotAllowed.Problem("root is not an operator", "")
	}
	if a.redisDown || a.hosts[a.name].agentDown {
		return log, api.KindRedis.Problem("down", "")
	}
	return log, json.Unmarshal(encode(a.log), &log)
}

func (a fakeAgent) UpdateAlertLog(_ context.Context, _ string, u jobapi.AlertLogUpdate) error {
	a.log = u.Log
	return nil
}

func (a fakeAgent) Jobs(context.Context) (api.Jobs, error) {
	return api.Jobs{Jobs: slices.Collect(maps.Values(a.jobs))}, nil
}

func (a fakeAgent) JobState(context.Context, string) (api.JobState, error) {
	return api.JobState{Record: &api.JobRecord{Last: api.JobRun{Fence: 7, ByHand: a.byHand}}}, nil
}

func (a fakeAgent) Services(context.Context, api.ServicesQuery) (out api.Services, err error) {
	for name, instances := range a.services {
		if len(instances) > 0 {
			out.Services = append(out.Services, api.ServiceGroup{Name: name, Eligible: a.count(name, "+")})
		}
	}
	return out, nil
}

func (a fakeAgent) Shards(context.Context) (out api.Shards, err error) {
	if a.election != "" {
		out.Elections = []api.ShardSet{{Name: "db", State: a.election}}
	}
	return out, nil
}

func (a fakeAgent) Do(ctx context.Context, _ string, _ api.LockOptions, f func(context.Context, uint64) error) error {
	return f(ctx, 1)
}

// minute runs the cron line on each of the named hosts that is up, and returns the messages that arrive.
func (s *site) minute(names ...string) (messages []string) {
	s.Helper()
	next := time.After(time.Minute)
	for _, name := range names {
		h := s.hosts[name]
		if h.state == api.StateFailed || h.state == api.StateLeft {
			continue
		}
		err := Run(s.Context(), Config{
			Name: "ops", Host: name, After: 15 * time.Second, Remind: s.remind, Agent: fakeAgent{s, name}, File: h,
			Send: func(m Message) error {
				if s.onMessage != nil {
					s.onMessage(m.Body)
				}
				if s.mailerErr == nil {
					messages = append(messages, m.Body)
				}
				return s.mailerErr
			},
		})
		if err != nil && !errors.Is(err, s.mailerErr) {
			s.Fatalf("Run on %s = %v", name, err)
		}
	}
	<-next
	return messages
}

var lineStart = regexp.MustCompile(`(?m)^([A-Z]+) ([^:]+)`)

// expect runs the cron line of all hosts for two minutes, and compares the verbs and keys that they send. A | ends a
// message. It returns the whole text.
func (s *site) expect(when, want string) string {
	s.Helper()
	messages := slices.Concat(s.minute("a", "b", "c"), s.minute("c", "b", "a"))
	var starts []string
	for _, message := range messages {
		starts = append(starts, strings.Join(lineStart.FindAllString(message, -1), ", "))
	}
	if got := strings.Join(starts, " | "); got != want {
		s.Fatalf("%s: sent %q, want %q", when, messages, want)
	}
	return strings.Join(messages, "")
}

func (s *site) wantText(got, want string) {
	s.Helper()
	if !strings.Contains(got, want) {
		s.Errorf("sent %q, want %q in it", got, want)
	}
}
