package commandtest

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/cli"
	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/manual"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// A recipe is a command line that users copy, up to its COMMAND.
type recipe struct {
	args       []string // without "peer" and "--"
	supervised bool     // systemd restarts it a second after it exits
}

func (r recipe) name() string { return r.args[len(r.args)-1] }

// findRecipe returns the first peer command line in text that contains word.
func findRecipe(t *testing.T, text, word string) recipe {
	t.Helper()
	for _, m := range regexp.MustCompile(`(?m)\bpeer ((?:lock|job|elect|watch) .*) -- `).FindAllStringSubmatch(text, -1) {
		if strings.Contains(m[1], word) {
			return recipe{args: shellWords(m[1])}
		}
	}
	t.Fatalf("no command line has %q in:\n%s", word, text)
	return recipe{}
}

func helpRecipe(t *testing.T, command, word string) recipe {
	return findRecipe(t, cmdline.Find(cli.App().Commands, command).Examples, word)
}

func manualRecipe(t *testing.T, topic, word string) recipe {
	page, _ := manual.Page(topic)
	return findRecipe(t, page, word)
}

// oldCronRecipe returns the line that users copied up to v0.12.0, and still have in their crontabs.
func oldCronRecipe() recipe {
	return recipe{args: strings.Fields("lock --wait 0 --connect-wait 2m --ttl 5m --exit-on-timeout 0 --at-least 10m --expect 26h nightly")}
}

// unitRecipe returns the ExecStart of the packaged peer-elect@work with these PEER_ELECT_OPTIONS.
func unitRecipe(t *testing.T, options string) recipe {
	unit, err := os.ReadFile("../packaging/systemd/peer-elect@.service")
	if err != nil {
		t.Fatal(err)
	}
	onHUP := findLines(t, "../packaging/systemd/peer-elect@.service", `Environment=PEER_ELECT_ON_HUP=(\w+)`)[0]
	expand := strings.NewReplacer("${PEER_ELECT_ON_HUP}", onHUP, "$PEER_ELECT_OPTIONS", options, "%i", "work")
	r := findRecipe(t, expand.Replace(string(unit)), "work")
	r.supervised = true
	return r
}

// shardedUnit returns the packaged unit with the environment file of the manual.
func shardedUnit(t *testing.T) recipe {
	return unitRecipe(t, findLines(t, "../manual/systemd.md", ` +PEER_ELECT_OPTIONS=(.*)`)[0])
}

// A fleet has three hosts, each with an agent and its own copy of an application.
type fleet struct {
	*electionCluster
	processes map[string]*atomic.Pointer[os.Process] // the current peer process on each host
	log       syncBuffer
}

var fleetHosts = []string{"a", "b", "c"}

// These scripts simulate application releases. The good release shuts down gracefully, as most
// servers do.
const (
	goodRelease  = `trap 'kill $!; exit 0' TERM; sleep 600 & wait`
	crashAtOnce  = `exit 1`
	crashAfter30 = `trap 'kill $!; exit 0' TERM; sleep 30 & wait; exit 1`
)

func newFleet(t *testing.T) *fleet {
	slow.Full(t)
	t.Parallel()
	f := &fleet{
		electionCluster: &electionCluster{t, testredis.Start(t), map[string]*agent.Agent{}, t.TempDir()},
		processes:       map[string]*atomic.Pointer[os.Process]{},
	}
	for _, host := range fleetHosts {
		f.startAgent(host, "")
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the hosts say:\n%s", &f.log)
		}
	})
	return f
}

// release installs script as the application on hosts. The application records each start time.
func (f *fleet) release(script string, hosts ...string) {
	for _, host := range hosts {
		app := filepath.Join(f.dir, host)
		text := fmt.Sprintf("#!/bin/sh\ndate +%%s%%N >>%s.starts\n%s\n", app, script)
		// Write the file from a shell. If this process opened it, a child could inherit the
		// descriptor, and executing the file would fail with ETXTBSY.
		if out, err := exec.Command("sh", "-c", `printf %s "$1" >$0.new && chmod +x $0.new && mv $0.new $0`, app, text).CombinedOutput(); err != nil {
			f.Fatal(err, string(out))
		}
	}
}

// starts returns the times at which the application was started on hosts.
func (f *fleet) starts(hosts ...string) (times []time.Time) {
	for _, host := range hosts {
		text, _ := os.ReadFile(filepath.Join(f.dir, host+".starts"))
		for word := range strings.FieldsSeq(string(text)) {
			ns, _ := strconv.ParseInt(word, 10, 64)
			times = append(times, time.Unix(0, ns))
		}
	}
	return times
}

// prepare returns the process that runs r on host. Host b takes its locks through its agent.
func (f *fleet) prepare(r recipe, host string) *process {
	p := peerLock(f, f.redis).realTimeouts()
	if host == "b" {
		p = peerLock(f, nil).realTimeouts()
	}
	p.Args = slices.Concat([]string{"peer"}, r.args, []string{"--", filepath.Join(f.dir, host)})
	p.Env = append(p.Env, "PEER_NAME="+host, "PEER_HTTP_ADDR=unix://"+f.agents[host].Socket())
	return p
}

// run runs r on hosts until the test ends.
func (f *fleet) run(r recipe, hosts ...string) {
	ctx, cancel := context.WithCancel(context.Background())
	var supervisors sync.WaitGroup
	for _, host := range hosts {
		current := new(atomic.Pointer[os.Process])
		f.processes[host] = current
		model := f.prepare(r, host)
		supervisors.Go(func() {
			for ctx.Err() == nil {
				cmd := exec.CommandContext(ctx, "peer", model.Args[1:]...)
				cmd.Env = model.Env
				cmd.Stderr = &f.log
				cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
				cmd.WaitDelay = 10 * time.Second
				if cmd.Start() == nil {
					current.Store(cmd.Process)
					_ = cmd.Wait()
				}
				if !r.supervised {
					return
				}
				time.Sleep(time.Second)
			}
		})
	}
	f.Cleanup(func() {
		cancel()
		supervisors.Wait()
	})
}

func (f *fleet) signalAll(s syscall.Signal) {
	for _, p := range f.processes {
		_ = p.Load().Signal(s)
	}
}

// within fails the test unless ok becomes true before limit has passed since from.
func (f *fleet) within(limit time.Duration, from time.Time, what string, ok func() bool) {
	f.Helper()
	for !ok() {
		if time.Since(from) > limit {
			f.Fatalf("timed out after %v waiting until %s; peer status:\n%s", limit, what, f.runPeer("c", "status"))
		}
		time.Sleep(500 * time.Millisecond)
	}
	f.Logf("after %.0f s: %s", time.Since(from).Seconds(), what)
}

// owners returns how many shards of the election name each host has, and how many have no owner.
func (f *fleet) owners(name string) (owned map[string]int, candidates, unowned int) {
	all, _ := agentClient(f, f.agents["c"]).Shards(f.Context())
	owned = map[string]int{}
	for _, set := range all.Elections {
		if set.Name == name {
			for _, h := range set.Hosts {
				owned[h.Node] = h.Owned
			}
			return owned, len(set.Hosts), len(set.Unowned)
		}
	}
	return owned, 0, 1
}

// runWell starts a good release on all hosts, and waits until the application is running.
func (f *fleet) runWell(r recipe) {
	f.release(goodRelease, fleetHosts...)
	f.run(r, fleetHosts...)
	f.within(time.Minute, time.Now(), "the work runs", func() bool {
		owned, candidates, unowned := f.owners(r.name())
		spread := !slices.Contains(r.args, "--shards") || owned["a"] == owned["b"] && owned["b"] == owned["c"]
		return candidates == len(fleetHosts) && unowned == 0 && spread && len(f.starts(fleetHosts...)) > 0
	})
}

func (f *fleet) get(path string) string {
	res, err := http.Get("http://" + f.agents["c"].HTTPAddr() + path)
	if err != nil {
		f.Fatal(err)
	}
	defer res.Body.Close()
	body, _ := io.ReadAll(res.Body)
	return string(body)
}

func (f *fleet) problems() []api.ExpectedName {
	return f.agents["c"].Status(f.Context()).Expected.Problems
}

// awaitAlarm waits until peer status, the status page and the alert's metric all report a problem
// with the election.
func (f *fleet) awaitAlarm(name string, firstFailure time.Time) {
	f.Helper()
	said := regexp.MustCompile(name + ` (has no|keeps failing)`)
	f.within(time.Minute, firstFailure, "the alarm", func() bool {
		return len(f.problems()) > 0 && said.MatchString(f.runPeer("c", "status")) && said.MatchString(f.get("/")) &&
			strings.Contains(f.get("/metrics"), `peer_run_problem{cluster="peer",name="`+name+`"`)
	})
}

func (f *fleet) requireNoAlarm() {
	f.Helper()
	if s := f.agents["c"].Status(f.Context()); !s.Verdict.OK || len(s.Expected.Problems) > 0 {
		f.Fatalf("Status has Verdict = %+v and Expected = %+v, want a healthy cluster with no problems", s.Verdict, s.Expected)
	}
}

const redisOutage = 20 * time.Second

func TestRecipeForCronRunsTheJobOnce(t *testing.T) {
	t.Parallel()
	for source, r := range map[string]recipe{"manual": manualRecipe(t, "scheduling", "nightly"), "help": helpRecipe(t, "job", "nightly"), "v0.12.0": oldCronRecipe()} {
		for _, moment := range []string{"before", "during", "at the end of"} {
			t.Run(fmt.Sprintf("%s, Redis restarts %s the job", source, moment), func(t *testing.T) {
				f := newFleet(t)
				f.release(`until [ -e "${0%/*}/back" ]; do sleep 0.2; done; sleep 3; echo done`, fleetHosts...)
				if moment == "before" {
					f.redis.Shutdown()
				}
				var jobs []*process
				for _, host := range fleetHosts {
					jobs = append(jobs, f.prepare(r, host).start())
				}
				if moment != "before" {
					testenv.Eventually(t, "the job runs", func() bool { return len(f.starts(fleetHosts...)) > 0 })
					f.redis.Shutdown()
				}
				if moment == "at the end of" {
					putFile(t, f.dir, "back", "")
				}
				time.Sleep(redisOutage)
				f.redis.Restart()
				putFile(t, f.dir, "back", "")
				const jobTTL = 5 * time.Minute // for which the restart pauses the job's lock
				f.within(jobTTL+time.Minute, time.Now(), "the job runs", func() bool { return len(f.starts(fleetHosts...)) > 0 })
				var output strings.Builder
				for _, job := range jobs {
					if code := job.code(); code != 0 {
						t.Errorf("exit status %d, want 0", code)
					}
					output.WriteString(job.out.String() + job.errOut.String())
				}
				if starts := len(f.starts(fleetHosts...)); starts != 1 || output.String() != "done\n" {
					t.Errorf("the job was started %d times, and the hosts print %q, want one start and \"done\"", starts, &output)
				}
				_, history, _ := runInProcess(t, nil, "history", "--redis=redis://"+f.redis.Addr(), "-o", "json", "nightly")
				if !strings.Contains(history, `"exited"`) {
					t.Errorf("the end of the job is not recorded: %s", history)
				}
			})
		}
	}
}

func TestDocumentedWatchCommandSurvivesARedisOutage(t *testing.T) {
	f := newFleet(t)
	f.release("true", "a", "b")
	f.redis.Shutdown()
	f.run(helpRecipe(t, "watch", "--lock cache"), "a", "b")
	time.Sleep(redisOutage)
	f.redis.Restart()
	f.within(time.Minute, time.Now(), "each host has run once", func() bool { return len(f.starts("a")) == 1 && len(f.starts("b")) == 1 })
}

func TestElectUnitBacksOffWhenItsCommandKeepsCrashing(t *testing.T) {
	t.Parallel()
	t.Run("the preferred leader", func(t *testing.T) {
		f := newFleet(t)
		f.release(crashAtOnce, "a")
		f.release(goodRelease, "b")
		f.run(unitRecipe(t, "--restart"), "b") // an environment file from before the unit had that flag
		testenv.Eventually(t, "b leads", func() bool { return len(f.starts("b")) > 0 })
		f.run(unitRecipe(t, "--priority 9"), "a")
		f.within(2*time.Minute, time.Now(), "four trials", func() bool {
			f.requireNoAlarm()
			return len(f.starts("a")) == 4 && len(f.starts("b")) == 5
		})
		at := f.starts("a")
		if first, last := at[1].Sub(at[0]), at[3].Sub(at[2]); last < first+10*time.Second {
			t.Errorf("the first retry delay is %v and the third is %v, want it to grow by at least 10s", first, last)
		}
		if strings.Contains(f.log.String(), "--restart") {
			t.Error("the log mentions --restart, want no warning about the repeated flag")
		}
	})
	t.Run("shards", func(t *testing.T) {
		f := newFleet(t)
		f.release(crashAtOnce, "a")
		f.release(goodRelease, "b", "c")
		f.run(shardedUnit(t), fleetHosts...)
		f.within(time.Minute, time.Now(), "the others have all shards", func() bool {
			owned, _, unowned := f.owners("work")
			return unowned == 0 && owned["b"] == 6 && owned["c"] == 6
		})
		before := len(f.starts("a"))
		for end := time.Now().Add(40 * time.Second); time.Now().Before(end); time.Sleep(time.Second) {
			f.requireNoAlarm()
		}
		// Trials are due after 10 and 30 s.
		if trials := len(f.starts("a")) - before; trials < 1 || trials > 3 {
			t.Errorf("the failing host retried %d times in 40s, want 1 to 3", trials)
		}
	})
}

func TestRecipesRecoverFromABadRelease(t *testing.T) {
	t.Parallel()
	dropIn := manualRecipe(t, "systemd", "scheduler")
	dropIn.supervised = true
	units := map[string]recipe{"unit": unitRecipe(t, ""), "unit with shards": shardedUnit(t)}
	for source, r := range units {
		t.Run(source+", crashes after 30 s", func(t *testing.T) {
			f := newFleet(t)
			f.runWell(r)
			f.release(crashAfter30, fleetHosts...)
			f.signalAll(syscall.SIGHUP)
			f.awaitAlarm(r.name(), time.Now().Add(30*time.Second))
		})
		t.Run(source+", cannot be started", func(t *testing.T) {
			f := newFleet(t)
			f.runWell(r)
			for _, host := range fleetHosts {
				if err := os.Chmod(filepath.Join(f.dir, host), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			f.signalAll(syscall.SIGTERM) // systemctl restart
			f.awaitAlarm(r.name(), time.Now())
			if code, _, said := runInProcess(t, nil, "history", "--addr=unix://"+f.agents["c"].Socket(), "--forget", r.name()); code != 0 {
				t.Fatalf("peer history --forget: exit status %d, want 0: %s", code, said)
			}
			f.requireNoAlarm()
		})
	}
	for source, r := range map[string]recipe{"unit with shards": shardedUnit(t), "drop-in": dropIn, "help": helpRecipe(t, "elect", "--service db")} {
		t.Run(source+", crashes at once", func(t *testing.T) {
			f := newFleet(t)
			f.release(crashAtOnce, fleetHosts...)
			f.run(r, fleetHosts...)
			f.awaitAlarm(r.name(), time.Now())
		})
	}
	t.Run("help, hangs", func(t *testing.T) {
		f := newFleet(t)
		r := helpRecipe(t, "elect", "--failover-after")
		check := slices.Index(r.args, "--check") + 1
		r.args[check] = f.startHangingEndpoint(12)
		f.runWell(r)
		f.awaitAlarm(r.name(), time.Now().Add(30*time.Second))
	})
	t.Run("unit, crashes at once, and is rolled back", func(t *testing.T) {
		f := newFleet(t)
		r := unitRecipe(t, "")
		f.runWell(r)
		f.release(crashAtOnce, fleetHosts...)
		f.signalAll(syscall.SIGHUP)
		f.awaitAlarm(r.name(), time.Now())

		f.release(goodRelease, fleetHosts...)
		f.signalAll(syscall.SIGHUP)
		rolledBack := time.Now()
		f.within(10*time.Second, rolledBack, "all hosts are eligible, and wait", func() bool {
			lock, _ := agentClient(f, f.agents["c"]).Lock(f.Context(), "work")
			return len(lock.Waiters) == 2 && !strings.Contains(f.runPeer("c", "shards", "-o", "json"), `"ineligible"`)
		})
		for _, step := range [][]string{{"handover", "work"}, {"drain", "--until-stopped", "--wait=10s"}} {
			lock, _ := agentClient(f, f.agents["c"]).Lock(f.Context(), "work")
			if code, _, said := runInProcess(t, []string{"PEER_HTTP_ADDR=unix://" + f.agents[lock.Holder.Node].Socket()}, step...); code != 0 {
				t.Fatalf("%s: exit status %d, want 0: %s", step, code, said)
			}
			testenv.Eventually(t, "the next leader runs", func() bool {
				owned, _, unowned := f.owners("work")
				return unowned == 0 && owned[lock.Holder.Node] == 0
			})
		}
		f.within(time.Minute, rolledBack, "the alarm ends", func() bool { return len(f.problems()) == 0 })
	})
}

// startHangingEndpoint returns the URL of a health check that hangs for every shard.
func (f *fleet) startHangingEndpoint(shards int) string {
	h := f.startHealthEndpoint(shards)
	h.allHung.Store(true)
	return h.url
}

func TestRecipeRestartsWorkersThatFinish(t *testing.T) {
	f := newFleet(t)
	f.release("sleep 4", fleetHosts...)
	f.run(shardedUnit(t), fleetHosts...)
	for end := time.Now().Add(45 * time.Second); time.Now().Before(end); time.Sleep(time.Second) {
		f.requireNoAlarm()
	}
	if starts := len(f.starts(fleetHosts...)); starts < 5*12 || strings.Contains(f.log.String(), "failing") {
		t.Errorf("the workers were started %d times, want at least 60 and none logged as failing", starts)
	}
}
