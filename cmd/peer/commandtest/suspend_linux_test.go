package commandtest

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// wantPeer runs a command at the agent, and checks its exit status and that it prints want.
func wantPeer(t *testing.T, a *agent.Agent, code int, want string, args ...string) {
	t.Helper()
	got, stdout, stderr := runInProcess(t, []string{"PEER_HTTP_ADDR=unix://" + a.Socket()}, args...)
	if got != code || !strings.Contains(strings.Join(strings.Fields(stdout+stderr), " "), want) {
		t.Fatalf("peer %s: exit status %d and the output %q, want %d and %q", strings.Join(args, " "), got, stdout+stderr, code, want)
	}
}

func TestSuspendWaitsForARunningJobAndLaterStartsSkip(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	r := testredis.StartAny(t)
	a := startAgent(t, "a", func(c *agent.Config) { c.Redis.URL = "redis://" + r.Addr() })
	finish := filepath.Join(t.TempDir(), "finish")
	job := func(direct bool, flag string) *process {
		args := []string{flag, "backup", "--", "sh", "-c", `echo runs; until test -e $0; do sleep 0.02; done`, finish}
		p := peerLock(t, nil, args...).viaAgent("unix://" + a.Socket())
		if direct {
			p = peerLock(t, r, args...)
		}
		p.Args[1] = "job"
		return p
	}
	wantPeer(t, a, exit.OK, "no job is known", "jobs")
	running := job(false, "--at-least=1ms").start()
	awaitOutput(t, running)

	wantPeer(t, a, exit.Negative, `nothing was suspended`, "suspend", "backup", "bakcup")
	wantPeer(t, a, exit.OK, `backup is not suspended`, "resume", "backup")
	wantPeer(t, a, exit.Timeout, "waiting for backup to finish on a", "suspend", "--wait=0", "--reason=new disks", "backup")
	wantPeer(t, a, exit.OK, "suspended backup: new disks (", "status")
	putFile(t, filepath.Dir(finish), "finish", "")
	wantPeer(t, a, exit.OK, "suspended backup", "suspend", "backup")
	wantExit(t, "the job that was running", running, 0, "runs\n")

	expectSkip(t, "through the agent", job(false, "--at-least=1ms"), "")
	expectSkip(t, "directly", job(true, dailyAt(0)), "")
	wantExit(t, "by hand", job(false, "--now").start(), 0, "runs\n")
	wantPeer(t, a, exit.OK, "backup - suspended", "jobs")
	wantPeer(t, a, exit.Negative, "not a watched job", "jobs", "bakcup")
	wantPeer(t, a, exit.OK, "resumed backup peer resume: backup has skipped a scheduled time", "resume", "backup")
	wantExit(t, "after the resume", job(true, "--at-least=1ms").start(), 0, "runs\n")

	wantPeer(t, a, exit.OK, "suspended backup", "suspend", "backup")
	if _, _, stderr := runInProcess(t, []string{"PEER_HTTP_ADDR=unix://" + a.Socket()}, "resume", "backup"); stderr != "" {
		t.Errorf("after a suspension that skipped nothing, peer resume printed %q, want nothing", stderr)
	}
}

func TestSuspendAndResumeAllCoverEveryKnownName(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	r := testredis.StartAny(t)
	a := startAgent(t, "a", func(c *agent.Config) { c.Redis.URL = "redis://" + r.Addr() })
	for _, name := range []string{"backup", "retired"} {
		job := peerLock(t, r, dailyAt(0), name, "--", "true")
		job.Args[1] = "job"
		wantExit(t, name, job.start(), 0, "")
	}
	leader := peerLock(t, r, "scheduler", "--", "sh", "-c", "echo leads; exec sleep 600")
	leader.Args[1] = "elect"
	awaitOutput(t, leader.start())
	suspensions := func() (out string) {
		list, err := agentClient(t, a).Suspensions(t.Context())
		for _, s := range list.Suspensions {
			out += fmt.Sprint(s.Name, " ends=", s.Until != nil, ", ")
		}
		return out + fmt.Sprint(err)
	}

	wantPeer(t, a, exit.Usage, "either names or --all", "suspend", "--all", "backup")
	wantPeer(t, a, exit.OK, "suspended retired", "suspend", "retired")
	wantPeer(t, a, exit.OK, "retired is already suspended", "suspend", "--all", "--for=1h")
	if got, want := suspensions(), "backup ends=true, retired ends=false, scheduler ends=true, <nil>"; got != want {
		t.Errorf("the suspensions = %s, want %s", got, want)
	}
	wantPeer(t, a, exit.Negative, `nothing was resumed: "bakcup" is not a known job`, "resume", "backup", "bakcup")
	wantPeer(t, a, exit.OK, "resumed backup", "resume", "backup")
	wantPeer(t, a, exit.OK, "resumed retired peer resume: backup is not suspended", "resume", "backup", "retired")
	wantPeer(t, a, exit.OK, "resumed scheduler", "resume", "--all")
	wantPeer(t, a, exit.OK, "nothing is suspended", "resume", "--all")
}

// startRedisCluster starts three primaries, and returns the URL of their Cluster.
func startRedisCluster(t *testing.T) string {
	cli := requireTool(t, "redis-cli")
	var addrs []string
	for range 3 {
		addr := freeAddr()
		_, port, _ := net.SplitHostPort(addr)
		_, bus, _ := net.SplitHostPort(freeAddr())
		startTool(t, testredis.Binary(t), "--bind", "127.0.0.1", "--port", port, "--dir", t.TempDir(), "--save", "",
			"--cluster-enabled", "yes", "--cluster-port", bus)
		testenv.Eventually(t, "Redis responds", func() bool { _, err := testredis.Ping("tcp", addr); return err == nil })
		addrs = append(addrs, addr)
	}
	create := append(append([]string{"--cluster", "create"}, addrs...), "--cluster-yes")
	if out, err := exec.CommandContext(t.Context(), cli, create...).CombinedOutput(); err != nil {
		t.Fatalf("failed to create the Cluster: %v\n%s", err, out)
	}
	return "redis+cluster://" + strings.Join(addrs, ",")
}

func TestSuspendStopsShardsInARedisCluster(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	url := startRedisCluster(t)
	a := startAgent(t, "a", func(c *agent.Config) {
		c.Redis.URL = url
		c.Redis.AllowTwoHolders = true
	})
	dir := t.TempDir()
	const worker = `f=$0/$1-$PEER_SHARD; trap 'sleep 0.3; rm $f; exit' TERM; touch $f; while sleep 0.1 || true; do :; done`
	for _, name := range []string{"mail", "bystander"} {
		p := peerLock(t, nil, "--shards=6", "--service="+name, "--port=9000", name, "--", "sh", "-c", worker, dir, name).viaAgent("unix://" + a.Socket())
		p.Args[1] = "elect"
		p.start()
	}
	workers := func() string {
		mail, _ := filepath.Glob(dir + "/mail-*")
		all, _ := os.ReadDir(dir)
		return fmt.Sprint(len(mail), " and ", len(all)-len(mail))
	}
	testenv.Eventually(t, "all workers run", func() bool { return workers() == "6 and 6" })
	wantPeer(t, a, exit.OK, "suspended mail", "suspend", "mail")
	if got := workers(); got != "0 and 6" {
		t.Fatalf("when peer suspend returns, %s workers run, want none of mail and the 6 others", got)
	}
	wantPeer(t, a, exit.OK, "mail is suspended: no reason given", "shards")
	wantPeer(t, a, exit.OK, "", "drain", "--service=mail", "--until-stopped", "--wait=30s")
	wantPeer(t, a, exit.OK, "resumed mail", "resume", "mail")
	testenv.Eventually(t, "all workers run again", func() bool { return workers() == "6 and 6" })
}
