package commandtest

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/cmd/peer/manual"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/lockclient"
)

// indentedBlock returns the first indented code block of a manual page that contains word.
func indentedBlock(t testing.TB, page, word string) string {
	t.Helper()
	text, _ := manual.Page(page)
	for _, block := range regexp.MustCompile(`(?m)(^    .*\n)+`).FindAllString(text, -1) {
		if strings.Contains(block, word) {
			return strings.TrimSpace(strings.ReplaceAll(block, "\n    ", "\n"))
		}
	}
	t.Fatalf("%s.md has no code block with %q", page, word)
	return ""
}

// A rollout has an event handler on each host of a fleet. The handlers share the fleet's directory,
// which holds stand-ins for the programs that they call. Those log "HOST=WHAT" to $LOG.
type rollout struct {
	*fleet
	line     string // the handler's shell command
	steps    lineLog
	locks    *lockclient.Client
	handlers map[string]*process
}

func newRollout(t *testing.T, line string) *rollout {
	f := newFleet(t)
	return &rollout{
		fleet:    f,
		line:     strings.ReplaceAll(line, "redis://r1", "redis://"+f.redis.Addr()),
		steps:    newLineLog(t),
		locks:    lockClient(t, f.redis),
		handlers: map[string]*process{},
	}
}

func (r *rollout) shell(host, line string) *process {
	p := r.prepare(recipe{}, host)
	p.Path = "/bin/sh"
	p.Args = []string{"sh", "-c", line}
	p.Dir = r.dir
	p.Stderr = &r.log
	p.Env = append(p.Env, "PATH="+r.dir+":"+os.Getenv("PATH"), "LOG="+r.steps.path)
	return p
}

func (r *rollout) startHandlers() {
	for _, host := range fleetHosts {
		awaitSubscribers(r, r.agents[host], 0)
		r.handlers[host] = r.shell(host, "exec "+r.line).start()
		awaitSubscriber(r, r.agents[host])
	}
}

func (r *rollout) stopHandler(host string) {
	_ = r.handlers[host].Process.Signal(syscall.SIGTERM)
	r.handlers[host].code()
}

// hostsWith returns the hosts that have logged step, and how often it was logged in total.
func (r *rollout) hostsWith(step string) (hosts []string, total int) {
	for _, line := range r.steps.lines() {
		if host, ok := strings.CutSuffix(line, "="+step); ok {
			hosts = append(hosts, host)
		}
	}
	total = len(hosts)
	slices.Sort(hosts)
	return slices.Compact(hosts), total
}

func (r *rollout) awaitEverywhere(step string) {
	r.Helper()
	testenv.Eventually(r, "every host has logged "+step, func() bool {
		hosts, _ := r.hostsWith(step)
		return slices.Equal(hosts, fleetHosts)
	})
}

// awaitStopped waits until one host keeps logging step while the others wait for lock, and returns that host.
func (r *rollout) awaitStopped(lock, step string) string {
	r.Helper()
	var hosts []string
	testenv.Eventually(r, "the rollout has stopped", func() bool {
		var total int
		hosts, total = r.hostsWith(step)
		if len(hosts) > 1 {
			r.Fatalf("the bad release reached the hosts %v, want only one", hosts)
		}
		return total >= 2 && len(inspect(r, r.locks, lock).Waiters) == len(fleetHosts)-1
	})
	return hosts[0]
}

// newDeployRollout starts the manual's deploy handler. The version "bad-PROGRAM" makes that program fail.
func newDeployRollout(t *testing.T) *rollout {
	r := newRollout(t, indentedBlock(t, "discovery", "--event deploy"))
	const failIfBad = `[ "$(cat $PEER_NAME.version)" != "bad-${0##*/}" ] || { echo $PEER_NAME=failed >>"$LOG"; exit 1; }`
	r.release(indentedBlock(t, "discovery", "install-release"), "deploy")
	r.release(`echo $1 >$PEER_NAME.version; echo $PEER_NAME=$1 >>"$LOG"; `+failIfBad, "install-release")
	r.release(failIfBad, "systemctl", "curl")
	r.startHandlers()
	return r
}

func TestDeployRecipeStopsAtTheFirstFailedHostAndRollsBack(t *testing.T) {
	t.Parallel()
	for _, version := range []string{"bad-install-release", "bad-systemctl", "bad-curl"} {
		t.Run(version, func(t *testing.T) {
			r := newDeployRollout(t)
			sendEvent(t, r.agents["a"], "deploy", version)
			failed := r.awaitStopped("deploy", "failed")

			for _, host := range fleetHosts {
				if host != failed {
					r.stopHandler(host)
				}
			}
			r.stopHandler(failed)
			if code := r.shell(failed, "echo v2.0 | ./deploy").run(); code != 0 {
				t.Fatalf("restoring the failed host: exit status %d, want 0", code)
			}
			r.startHandlers()
			sendEvent(t, r.agents["a"], "deploy", "v2.0")
			r.awaitEverywhere("v2.0")
			if hosts, _ := r.hostsWith(version); len(hosts) != 1 {
				t.Errorf("after the rollback, the bad release has been on %v, want only %s", hosts, failed)
			}
		})
	}
}

// newUpgradeRollout starts the manual's upgrade handler. Until the file "repaired" exists, the step
// named broken fails: "config" (peer config validate), "restart" (systemctl) or "health" (peer health).
func newUpgradeRollout(t *testing.T, broken string) *rollout {
	r := newRollout(t, indentedBlock(t, "upgrading", "--event restart-peer"))
	failIfBroken := `[ $1 != ` + broken + ` ] || [ -e repaired ] || { echo $PEER_NAME=failed >>"$LOG"; exit 1; }; `
	r.release(failIfBroken+`echo $PEER_NAME=restarted >>"$LOG"`, "systemctl")
	r.release(failIfBroken+`exec '`+requireTool(t, "peer")+`' "$@"`, "peer")
	r.startHandlers()
	return r
}

func TestUpgradeRecipeStopsAtTheFirstFailedAgent(t *testing.T) {
	t.Parallel()
	for _, broken := range []string{"restart", "health"} {
		t.Run(broken, func(t *testing.T) {
			r := newUpgradeRollout(t, broken)
			sendEvent(t, r.agents["a"], "restart-peer", "")
			r.awaitStopped("peer", "failed")
			touch(t, filepath.Join(r.dir, "repaired"))
			r.awaitEverywhere("restarted")
		})
	}
}

func TestUpgradeRecipeRestartsNoAgentWithInvalidSettings(t *testing.T) {
	r := newUpgradeRollout(t, "config")
	sendEvent(t, r.agents["a"], "restart-peer", "")
	r.awaitStopped("peer", "failed")
	if hosts, _ := r.hostsWith("restarted"); len(hosts) > 0 {
		t.Fatalf("the agents on %v were restarted, want none", hosts)
	}
	touch(t, filepath.Join(r.dir, "repaired"))
	r.awaitEverywhere("restarted")
}

func TestRebootRecipePutsTheHostBackInRotation(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	dataDir := t.TempDir()
	// boot starts the agent, runs line, and reports whether the host is drained afterwards.
	boot := func(line string) bool {
		a := startAgent(t, "a", func(c *agent.Config) { c.DataDir = dataDir })
		defer func() { _ = a.Stop(t.Context()) }()
		cmd := exec.Command("sh", "-c", strings.ReplaceAll(line, "&& reboot", ""))
		cmd.Env = append(os.Environ(), "PEER_HTTP_ADDR=unix://"+a.Socket())
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", line, err, out)
		}
		return strings.Contains(peerOutput(t, a, "members", "-o", "template={{.draining}}"), "true")
	}
	page, _ := manual.Page("start")
	_, recipe, _ := strings.Cut(page, "Reboot the hosts")
	lines := regexp.MustCompile(`(?m)^peer \w*drain.*`).FindAllString(recipe, -1)
	if len(lines) != 1 {
		t.Fatalf("the reboot recipe of start.md has the lines %q, want one", lines)
	}
	boot(lines[0])
	if !boot("true") {
		t.Error("the host is in rotation after a restart of the agent, want it drained")
	}
	earlierBoot := `{"schema":"peer.reboot-drain/v1","boot":"an earlier one"}`
	if err := os.WriteFile(filepath.Join(dataDir, "reboot-drain.json"), []byte(earlierBoot), 0o600); err != nil {
		t.Fatal(err)
	}
	if boot("true") {
		t.Error("the host is drained after the reboot, want it in rotation")
	}
}
