//go:build unix

package commandtest

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// On every Unix system, and however the job ends, COMMAND's process group is stopped and the lock
// is released long before it would expire. The group includes a child that ignores TERM.
func TestLockStopsProcessGroup(t *testing.T) {
	t.Parallel()
	const script = `trap '' TERM; sleep 60 & trap 'exit 3' TERM; echo $PPID; while :; do sleep 0.05; done`
	redisURL := "redis://" + testredis.StartAny(t).Addr()
	a := startAgent(t, "a", func(c *agent.Config) { c.Redis.URL = redisURL })
	for route, env := range map[string][]string{
		"redis": {"PEER_HTTP_ADDR=" + noAgent(), "PEER_REDIS_URL=" + redisURL},
		"agent": {"PEER_HTTP_ADDR=" + a.Socket()},
	} {
		for ending, want := range map[string]int{"terminated": 3, "unlocked": exit.LockLost, "peer killed": -1, "guard killed": 137} {
			t.Run(route+"/"+ending, func(t *testing.T) {
				t.Parallel()
				peer := func(args ...string) *exec.Cmd {
					cmd := exec.CommandContext(t.Context(), "peer", args...)
					cmd.Env = append(testenv.CleanEnv(), "PEER_CONFIG="+emptyFile(t), exitTimeoutVar+"="+longExitTimeout)
					cmd.Env = append(cmd.Env, env...)
					cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // leaves the developer's terminal alone
					return cmd
				}
				output, writer, err := os.Pipe()
				if err != nil {
					t.Fatal(err)
				}
				defer output.Close()
				_ = output.SetReadDeadline(time.Now().Add(30 * time.Second))
				holder := peer("lock", "--ttl=10m", "--grace=100ms", t.Name(), "--", "sh", "-c", script)
				holder.Stdout = writer
				holder.Stderr = writer
				err = holder.Start()
				writer.Close()
				if err != nil {
					t.Fatal(err)
				}
				var guardPID int
				if _, err := fmt.Fscanln(output, &guardPID); err != nil {
					t.Fatal(err)
				}

				switch ending {
				case "terminated":
					err = holder.Process.Signal(syscall.SIGTERM)
				case "unlocked":
					err = peer("unlock", "--force", t.Name()).Run()
				case "peer killed":
					err = holder.Process.Kill()
				case "guard killed":
					err = syscall.Kill(guardPID, syscall.SIGKILL)
				}
				if err != nil {
					t.Fatal(err)
				}

				messages, err := io.ReadAll(output) // every process of the job keeps the pipe open
				if err != nil {
					t.Fatalf("a process of the job is still running: %v\n%s", err, messages)
				}
				_ = holder.Wait()
				if got := holder.ProcessState.ExitCode(); got != want {
					t.Errorf("got exit status %d, want %d: %s", got, want, messages)
				}
				if strings.Contains(string(messages), "be stopped") {
					t.Errorf("peer reports that it failed to stop the job: %s", messages)
				}
				if out, err := peer("lock", "--wait=20s", t.Name(), "--", "true").CombinedOutput(); err != nil {
					t.Errorf("the lock was not released: %v: %s", err, out)
				}
			})
		}
	}
}
