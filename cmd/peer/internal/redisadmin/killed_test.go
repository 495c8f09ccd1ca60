package redisadmin_test

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/testcluster/redishosts"
)

func TestKilledSwitchLeavesNoSettingBehind(t *testing.T) {
	slow.Test(t)
	type step struct {
		toGuard bool
		signal  syscall.Signal
	}
	for name, steps := range map[string][]step{
		"the switch dies and systemd stops the rest": {{false, syscall.SIGKILL}, {true, syscall.SIGTERM}},
		"systemd stops both and the switch dies":     {{false, syscall.SIGTERM}, {true, syscall.SIGTERM}, {false, syscall.SIGKILL}},
		"the guard dies and the switch is stopped":   {{true, syscall.SIGKILL}, {false, syscall.SIGTERM}},
	} {
		t.Run(name, func(t *testing.T) {
			interruptSwitch(t, func(main, guard *os.Process) {
				for _, s := range steps {
					target := main
					if s.toGuard {
						target = guard
					}
					_ = target.Signal(s.signal)
				}
			})
		})
	}
}

func onlyChildOf(t *testing.T, pid int) *os.Process {
	t.Helper()
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid))
	for _, list := range lists {
		text, _ := os.ReadFile(list)
		if child, err := strconv.Atoi(strings.TrimSpace(string(text))); err == nil {
			p, _ := os.FindProcess(child)
			return p
		}
	}
	t.Fatal("the switch has no guard")
	return nil
}

// interruptSwitch calls interrupt while writes are paused, and checks that the switch leaves nothing behind.
func interruptSwitch(t *testing.T, interrupt func(main, guard *os.Process)) {
	c := startCluster(t)
	c.wantHealthy()
	cmd := c.a.Peer("redis", "switch")
	stderr, err := cmd.StderrPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	for lines := bufio.NewScanner(stderr); lines.Scan() && !strings.Contains(lines.Text(), "writes are paused"); {
	}
	guard := onlyChildOf(t, cmd.Process.Pid)
	// Sentinel needs more than a second from here until it names the successor.
	c.await("a replica is promoted", func() bool { return isPrimary(c.b) || isPrimary(c.c) })
	interrupt(cmd.Process, guard)
	rest, _ := io.ReadAll(stderr) // until the guard has ended too
	_ = cmd.Wait()

	if isPrimary(c.a) {
		t.Errorf("a is still a primary, want a replica; the output ends with %q", rest)
	}
	c.wantHealthy()
	inForce := fmt.Sprint(c.do(c.a, redishosts.Redis, "CONFIG", "GET", "min-replicas-to-write"))
	if files := c.configuration(); inForce != "[min-replicas-to-write 0]" || strings.Contains(files, "min-replicas-to-write") || strings.Contains(files, "repl-ping") {
		t.Errorf("a has %s, and the saved settings are\n%s\nwant the defaults", inForce, files)
	}
}
