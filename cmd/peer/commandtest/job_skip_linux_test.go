package commandtest

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// dailyAt returns --expect for a daily job that was last due that long ago.
func dailyAt(ago time.Duration) string {
	return time.Now().UTC().Add(-ago).Format("--expect=TZ=UTC 4 15 * * *")
}

// jobHosts returns a function that prepares `peer job` on host a or b.
func jobHosts(t *testing.T, throughAgents bool) func(host string, args ...string) *process {
	r := testredis.StartAny(t)
	sockets := map[string]string{}
	if throughAgents {
		for _, host := range []string{"a", "b"} {
			sockets[host] = "unix://" + startAgent(t, host, func(c *agent.Config) { c.Redis.URL = "redis://" + r.Addr() }).Socket()
		}
	}
	return func(host string, args ...string) *process {
		p := peerLock(t, r, args...)
		if throughAgents {
			p = peerLock(t, nil, args...).viaAgent(sockets[host])
		}
		p.Args[1] = "job"
		p.Env = append(p.Env, "PEER_NAME="+host)
		return p
	}
}

// expectSkip runs p, which must not start its COMMAND. With an empty reason, the skip must be a silent success.
func expectSkip(t *testing.T, what string, p *process, reason string) {
	t.Helper()
	want := exit.OK
	if reason != "" {
		want = exit.Timeout
	}
	code := p.run()
	said := p.errOut.String()
	if code != want || p.out.String() != "" || !strings.Contains(said, reason) || (said == "") != (reason == "") {
		t.Errorf("%s: exit status %d, stdout %q, stderr %q; want %d, no run and the reason %q", what, code, &p.out, said, want, reason)
	}
}

// The history is off, so the hosts have only the run's records to go by.
func TestSkipSucceedsOnlyIfTheWorkIsDoneOrUnderWay(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	const script = `trap 'exit 0' TERM; echo ran; echo $$ >"$0"; until test -e "$0.end"; do sleep 0.02; done; exit $1`
	for mode, flag := range map[string]string{"schedule": dailyAt(0), "at-least": "--at-least=1h"} {
		for _, throughAgents := range []bool{false, true} {
			t.Run(fmt.Sprint(mode, ", agents ", throughAgents), func(t *testing.T) {
				t.Parallel()
				onHost := jobHosts(t, throughAgents)
				for name, tt := range map[string]struct {
					status string
					signal syscall.Signal
					reason string
				}{
					"succeeds":   {status: "0"},
					"fails":      {status: "3", reason: "on a ended with status 3"},
					"is-stopped": {status: "0", signal: syscall.SIGTERM, reason: "on a was cut off (peer got SIGTERM"},
					"is-killed":  {status: "0", signal: syscall.SIGKILL, reason: "on a has failed or was cut off"},
				} {
					started := newLineLog(t).path
					job := func(host string, extra ...string) *process {
						return onHost(host, append([]string{"--no-history", flag, name, "--", "sh", "-c", script, started, tt.status}, extra...)...)
					}
					first := job("a").start()
					awaitNumber(t, started)
					expectSkip(t, name+": another host during the run", job("b"), "")
					expectSkip(t, name+": another job on another host", job("b", "other"), "another command on a")
					expectSkip(t, name+": the same job during the run", job("a"), "")
					expectSkip(t, name+": another job during the run", job("a", "other"), "another command on this host")
					if tt.signal != 0 {
						_ = first.Process.Signal(tt.signal)
					} else {
						touch(t, started+".end")
					}
					first.code()
					testenv.Eventually(t, "the run's lock is released", func() bool {
						locks := onHost("b", "-o", "template={{.holder.finished}}", name)
						locks.Args[1] = "locks"
						return locks.run() == exit.Negative || strings.HasPrefix(locks.out.String(), "true")
					})
					expectSkip(t, name+": another host afterwards", job("b"), tt.reason)
					expectSkip(t, name+": another job afterwards", job("a", "other"), "another command on this host")
				}
			})
		}
	}
}

// A second start on the same host comes from a time that --expect does not list. Elsewhere, a timer may be catching up.
func TestLateStartFailsOnlyOnTheHostThatHasRunTheTime(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	onHost := jobHosts(t, false)
	args := []string{dailyAt(5 * time.Hour), "nightly", "--", "echo", "ran"}
	wantExit(t, "the first start", onHost("a", args...).start(), 0, "ran\n")
	expectSkip(t, "the same host", onHost("a", args...), "* * *' in the time zone UTC")
	expectSkip(t, "another host", onHost("b", args...), "")
}

func TestScheduledRunHoldsUpNeitherTheNextTimeNorARunByHand(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	onHost := jobHosts(t, false)
	byHand := onHost("b", "--wait=0", "nightly", "--", "echo", "ran")
	byHand.Args[1] = "lock"
	for i, p := range []*process{
		onHost("a", dailyAt(2*time.Hour), "nightly", "--", "echo", "ran"),
		byHand,
		onHost("b", dailyAt(time.Hour), "nightly", "--", "echo", "ran"),
		onHost("b", dailyAt(time.Hour), "--at-least=1m", "nightly", "--", "echo", "ran"),
	} {
		if code := p.run(); code != 0 || p.out.String() != "ran\n" {
			t.Errorf("start %d: exit status %d and stdout %q, want a run: %s", i, code, &p.out, &p.errOut)
		}
	}
	listing := onHost("a", "-o", "name")
	listing.Args[1] = "locks"
	if listing.run(); listing.out.String() != "nightly\n" {
		t.Errorf("peer locks lists %q, want only the job's own lock", &listing.out)
	}
}

func TestAtLeastThatCoversAScheduledTimeFailsTheSkip(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	onHost := jobHosts(t, false)
	for name, tt := range map[string]struct{ expect, reason string }{
		"daily":    {dailyAt(time.Hour), ""},
		"frequent": {"--expect=* * * * *", "beyond the scheduled time"},
	} {
		args := []string{"--at-least=10m", tt.expect, name, "--", "echo", "ran"}
		onHost("a", args...).run()
		expectSkip(t, name, onHost("b", args...), tt.reason)
	}
}

func TestFrequentJobsLockExpiresWithinHalfItsInterval(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	onHost := jobHosts(t, false)
	for i, tt := range []struct{ expression, flag, want string }{
		{"* * * * *", "--at-most=1h", "30000"},
		{"* * * * *", "--ttl=2m", "120000"},
		{"0 3 * * *", "--at-most=1h", "300000"},
		{"* * * * *", "--at-least=30s", "30000"},
		{"90s", "--at-least=30s", "45000"},
		{"4s", "--at-least=2s", "10000"}, // twice the default --grace
		{"26h", "--at-least=20h", "300000"},
	} {
		name := fmt.Sprint("job-", i)
		p := onHost("a", "--expect", tt.expression, tt.flag, name, "--", "peer", "locks", "-o", "template={{.ttl_ms}}", name)
		if p.run(); strings.TrimSpace(p.out.String()) != tt.want {
			t.Errorf("%s with %s: the time to live is %q ms, want %s: %s", tt.expression, tt.flag, &p.out, tt.want, &p.errOut)
		}
	}
}

// The locks are a job's record in its oldest format, as a host finds it after an upgrade.
func TestJobDoesNotRepeatATimeThatOnlyAnOldRecordHas(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	r := testredis.StartAny(t)
	taken := "/.run/" + time.Now().UTC().Add(-time.Minute).Format("20060102T1504Z")
	expect := dailyAt(time.Minute)
	for _, name := range []string{"good" + taken, "good" + taken + "/ok", "vanished" + taken} {
		wantExit(t, name, peerLock(t, r, "--no-history", "--at-least=1h", name, "--", "true").start(), 0, "")
	}
	job := func(name string) *process {
		p := peerLock(t, r, expect, name, "--", "echo", "runs")
		p.Args[1] = "job"
		return p
	}
	expectSkip(t, "after a success", job("good"), "")
	expectSkip(t, "after a run without an end", job("vanished"), "has failed or was cut off")
	wantExit(t, "another job", job("new").start(), 0, "runs\n")
}
