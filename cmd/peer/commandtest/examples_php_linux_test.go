package commandtest

import (
	"io"
	"os"
	"strings"
	"testing"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// The test substitutes the agent's address, and makes the job wait until its input is closed.
func TestPHPExampleHandlesBusyAndLostLocks(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	php := requireTool(t, "php")
	r := testredis.StartAny(t)
	locks := lockClient(t, r)
	a := startAgent(t, "host-a", func(c *agent.Config) {
		c.Redis.URL = "redis://" + r.Addr()
		c.Services = []agent.ServiceConfig{{Name: "web", Port: 8080}}
	})
	source, err := os.ReadFile("../examples/php/report.php")
	if err != nil {
		t.Fatal(err)
	}
	program := strings.TrimPrefix(string(source), "<?php")
	prepare := func(addr string) *process {
		p := peerLock(t, nil)
		p.Path = php
		p.Args = []string{php, "-r", strings.NewReplacer("127.0.0.1:7980", addr, "sleep(1)", "fgets(STDIN)").Replace(program)}
		return p
	}
	hold := func() (*process, io.Closer) {
		p := prepare(a.HTTPAddr())
		input, err := p.StdinPipe()
		if err != nil {
			t.Fatal(err)
		}
		p.start()
		testenv.Eventually(t, "the job has started", func() bool { return p.out.Len() > 0 })
		return p, input
	}
	expect := func(situation string, p *process, status, pages int) {
		t.Helper()
		got := p.code()
		if got != status || strings.Count(p.out.String(), "to 127.0.0.1:8080 with fence ") != pages {
			t.Errorf("%s: exit status %d, want %d after %d pages:\n%s%s", situation, got, status, pages, &p.out, &p.errOut)
		}
	}

	expect("no agent", prepare(freeAddr()).start(), exit.Unavailable, 0)
	stale, staleInput := hold()
	expect("busy lock", prepare(a.HTTPAddr()).start(), exit.Timeout, 0)
	if _, err := locks.ForceRelease(t.Context(), "report"); err != nil {
		t.Fatal(err)
	}
	next, nextInput := hold()
	staleInput.Close()
	expect("lost lock", stale, exit.LockLost, 1)
	nextInput.Close()
	expect("next holder", next, 0, 3)
	if holder := inspect(t, locks, "report").Holder; holder != nil {
		t.Errorf("holder after the job = %v, want none", holder)
	}
}
