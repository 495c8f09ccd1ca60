package alerts

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/jobs/jobapi"
	"github.com/peerhq/peer/internal/base/warning"
)

// A recipient compares each message with the truth of its site.
type recipient struct {
	*site
	believes map[string]string // the newest PROBLEM or STILL line of each key whose end it has not heard of
	fewest   map[string]int    // the fewest instances that each service has had in rotation
	owed     map[string]bool   // the keys of problems whose message has failed
}

// ownWarning has the warning that each host may see.
var ownWarning = map[string]string{"a": warning.RedisPassword, "b": warning.NotHeard, "c": warning.AddressUnreachable}

func (r *recipient) receive(body string) {
	for line := range strings.Lines(body) {
		match := lineStart.FindStringSubmatch(line)
		key := match[2]
		switch v := verb(match[1]); {
		case r.mailerErr != nil:
			r.owed[key] = r.owed[key] || v == problem
		case v == problem || v == still:
			r.believes[key] = line
			delete(r.owed, key)
		case v == resolved && !r.works(key):
			r.Errorf("%v: false recovery: %s", time.Now(), line)
		default:
			delete(r.believes, key)
		}
	}
}

// works reports whether the subject of key really is healthy.
func (r *recipient) works(key string) bool {
	kind, subject, _ := strings.Cut(key, "/")
	switch api.SubjectKind(kind) {
	case api.SubjectJob:
		last := r.jobs[subject].LastRun
		return last != nil && *last.ExitCode == 0 && r.jobs[subject].Problem == ""
	case api.SubjectService:
		return r.count(subject, "-") == 0 && r.count(subject, "+") > r.fewest[subject]
	case api.SubjectElection:
		return r.election == api.WorkRunning
	case api.SubjectMember:
		return r.isAlive(subject)
	case api.SubjectAgent:
		return !r.hosts[subject].agentDown
	case api.SubjectRedis:
		return !r.redisDown
	}
	return !slices.ContainsFunc(hostNames, func(name string) bool { return slices.Contains(r.hosts[name].warnings, subject) })
}

func pick[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

// disturb makes one random change.
func (r *recipient) disturb(random *rand.Rand) {
	name := pick(random, hostNames...)
	job := pick(random, "backup", "export")
	pick(random,
		func() { r.runJob(job, random.IntN(2)) },
		func() { r.runJob(job, random.IntN(2)) },
		func() {
			r.jobs[job] = pick(random, api.Job{}, api.Job{Name: job, Problem: api.RunOverdue}, api.Job{Name: job, Running: &api.Run{}})
		},
		func() {
			r.setInstances(pick(random, "web", "shop"), pick(random, "+++", "+++", "++-", "-++", "++ ", "---", "-  ", "+  ", "   "))
		},
		func() { r.election = pick(random, api.WorkFailing, api.WorkRunning, api.WorkUnconfirmed, "") },
		func() {
			r.hosts[name].state = pick(random, api.StateAlive, api.StateAlive, api.StateAlive, api.StateFailed, api.StateSuspect, api.StateLeft)
		},
		func() { r.hosts[name].agentDown = random.IntN(4) == 0 },
		func() { r.hosts[name].warnings = pick(random, nil, []string{ownWarning[name]}) },
		func() { r.redisDown = random.IntN(4) == 0 },
		func() { r.mailerErr = pick(random, nil, errMailer) },
		func() {
			if random.IntN(4) == 0 { // Redis loses the log, or has one of version 1
				r.log = pick(random, jobapi.AlertLog{}, asVersion1(r.log))
				clear(r.owed)
			}
		},
	)()
	for service := range r.services {
		if fewest, isKnown := r.fewest[service]; !isKnown || r.count(service, "+") < fewest {
			r.fewest[service] = r.count(service, "+")
		}
	}
}

// settle lets messages be sent again. It leaves the problems as they are, and one host in any state.
func (r *recipient) settle() {
	r.mailerErr = nil
	r.redisDown = false
	for _, name := range hostNames[:2] {
		r.hosts[name].state = api.StateAlive
		r.hosts[name].agentDown = false
	}
	if c := r.hosts["c"]; c.state == api.StateLeft { // a reboot does not last
		c.state = api.StateAlive
	}
}

func (r *recipient) checkThatAllIsTold() {
	for _, name := range hostNames {
		if r.hosts[name].state == api.StateFailed {
			delete(r.owed, "agent/"+name) // its own book is down with it
			delete(r.owed, "redis/"+name)
			maps.DeleteFunc(r.owed, func(key string, _ bool) bool { return strings.HasPrefix(key, "service/") })
			continue
		}
		alerts, _ := fakeAgent{r.site, name}.Alerts(r.Context())
		for _, p := range alerts.Problems {
			if r.believes[p.Key] == "" {
				r.Errorf("%s sees %s, which the recipient does not know of", name, p.Key)
			}
		}
	}
	for key, isOwed := range r.owed {
		if isOwed {
			r.Errorf("the message about %s has failed, and was never sent", key)
		}
	}
}

// Under random faults, no recovery is false. Once they stop, every lasting problem and every failed message is told, and
// from then on only reminders follow.
func TestRandomFaultsAreToldTrulyAndThenOnlyReminded(t *testing.T) {
	for seed := range uint64(60) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			withSite(t, func(s *site) {
				random := rand.New(rand.NewPCG(seed, 0))
				r := &recipient{site: s, believes: map[string]string{}, fewest: map[string]int{}, owed: map[string]bool{}}
				s.remind = time.Hour
				s.onMessage = r.receive
				// skip lets some minutes pass, of which only the last has calls.
				skip := func(minutes int) []string {
					time.Sleep(time.Duration(minutes) * time.Minute)
					order := slices.Clone(hostNames)
					random.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
					return s.minute(order...)
				}
				for range 40 {
					r.disturb(random)
					skip(pick(random, 0, 0, 0, 10))
				}
				r.settle()
				for _, minutes := range []int{0, 0, 0, 15, 0, 60, 0, 15, 0} { // a silent teller is replaced after a reminder's time
					skip(minutes)
				}
				r.checkThatAllIsTold()
				for range 8 {
					for _, match := range lineStart.FindAllStringSubmatch(strings.Join(skip(10), ""), -1) {
						if verb(match[1]) != still {
							s.Errorf("nothing has changed, but %q is sent", match[0])
						}
					}
				}
			})
		})
	}
}
