//go:build linux

package commandtest

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// Processes share the same slot limit and queue, whether they lock directly in Redis or through the
// agent.
func TestDirectAndAgentLocksShareOneSlotLimitAndQueue(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	r := testredis.StartAny(t)
	socket := "unix://" + startLockAgent(t, r)
	c := lockClient(t, r)
	d := newLineLog(t)
	direct := "--redis=redis://" + r.Addr()
	agent := "--addr=" + socket
	command := func(args ...string) *process {
		p := peerLock(t, nil)
		p.Args = append([]string{"peer"}, args...)
		return p
	}
	var all []*process
	for i, args := range [][]string{
		{"lock", direct, "--slots=2"},
		{"elect", agent, "--slots=2"},
		{"elect", direct, "--slots=2"},
		{"lock", direct}, // exclusive
		{"lock", agent, "--slots=2"},
	} {
		all = append(all, command(append(args, "pool", "--", "sh", "-c", fmt.Sprintf(`echo %d >>"$0"; exec sleep 60`, i), d.path)...).start())
		testenv.Eventually(t, "peer holds the lock or is in the queue", func() bool {
			info := inspect(t, c, "pool")
			return len(info.Holders) == min(i+1, 2) && len(info.Waiters) == max(i-1, 0) && len(d.lines()) == len(info.Holders)
		})
	}
	for _, way := range []string{direct, agent} {
		for flag, want := range map[string]string{"--slots=3": "requested with 3 slots", "--shared": "requested as a shared lock"} {
			p := command("lock", way, flag, "--wait=0", "--exit-on-timeout=0", "pool", "--", "true")
			code := p.run()
			text := p.errOut.String()
			if code != exit.Config || !strings.Contains(text, want) || !strings.Contains(text, "with 2 slots") {
				t.Errorf("%s %s: exit status %d, want 78 and the conflict with 2 slots: %s", way, flag, code, text)
			}
		}
		_, table, _ := runInProcess(t, nil, "locks", way)
		rows := strings.Split(strings.TrimSpace(table), "\n")[1:]
		for i := range 2 {
			if len(rows) != 2 || !strings.Contains(rows[i], fmt.Sprintf("/%d ", all[i].Process.Pid)) || !strings.HasSuffix(rows[i], fmt.Sprintf("%d of 2", i+1)) {
				t.Fatalf("peer locks %s does not list both holders with their slots:\n%s", way, table)
			}
		}
	}
	// Each row lists the holders after process i exits. The last waiter must not overtake the
	// exclusive one.
	for i, want := range [][]int{{1, 2}, {2}, {3}, {4}} {
		_ = all[i].Process.Signal([]syscall.Signal{syscall.SIGKILL, syscall.SIGTERM}[i%2])
		testenv.Eventually(t, fmt.Sprint("the lock is held by ", want), func() bool {
			var got []int
			for _, h := range inspect(t, c, "pool").Holders {
				got = append(got, slices.IndexFunc(all, func(p *process) bool { return p.Process.Pid == h.PID }))
			}
			slices.Sort(got)
			return slices.Equal(got, want) && len(d.lines()) == slices.Max(want)+1
		})
	}
	if got := strings.Join(d.lines(), ""); got != "01234" {
		t.Errorf("the commands started in the order %s, want 01234", got)
	}
	// A shared lock can be acquired again from inside a COMMAND that already holds it.
	if p := command("lock", direct, "--shared", "read", "--", "peer", "lock", agent, "--shared", "--wait=0", "read", "--", "true"); p.run() != 0 {
		t.Errorf("two shared holders could not run together: %s", &p.errOut)
	}
}

func TestInvalidUseOfSlotsIsAUsageError(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"lock --slots 0 x":               "want 1 or more",
		"elect --slots -1 x":             "want 1 or more",
		"watch --lock x --slots 0 web":   "want 1 or more",
		"watch --slots 2 web":            "--slots goes with --lock",
		"lock --slots 2 --shared x":      "do not go together",
		"lock --slots 2 --at-least 1m x": "only an exclusive lock",
		"lock --shared --at-least 1m x":  "only an exclusive lock",
	} {
		p := peerLock(t, nil)
		p.Args = strings.Fields("peer " + line + " -- true")
		if code := p.run(); code != exit.Usage || !strings.Contains(p.errOut.String(), want) {
			t.Errorf("%s: exit status %d, want 64 and the reason: %s", line, code, &p.errOut)
		}
	}
}
