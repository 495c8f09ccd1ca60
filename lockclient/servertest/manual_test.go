package servertest_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// applicationKeys is the number of keys that another program has in Redis before the first step.
const applicationKeys = 1000

// stepsIn returns the indented blocks in a section of the manual. It fails the test unless there
// are exactly n.
func stepsIn(t *testing.T, page, heading string, n int) []string {
	t.Helper()
	text := string(locktest.Must[[]byte](t)(os.ReadFile("../../cmd/peer/manual/" + page)))
	_, section, _ := strings.Cut(text, "\n## "+heading)
	section, _, _ = strings.Cut(section, "\n## ")
	blocks := regexp.MustCompile(`(?m)(^    .*\n)+`).FindAllString(section, -1)
	if len(blocks) != n {
		t.Fatalf("page %s, section %q has %d code blocks, want the %d that this test runs", page, heading, len(blocks), n)
	}
	return blocks
}

// paste types steps into a shell and reports whether they succeeded. As at a prompt, the shell
// continues after an error, and must survive the steps. Commands that name no port go to s.
func paste(t *testing.T, s *locktest.Server, steps string) (output string, ok bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	const session = `redis-cli() { command redis-cli -p %s "$@"; } # the last -p wins
%s
echo "STATUS $?"
`
	shell := exec.CommandContext(ctx, "bash")
	shell.Stdin = strings.NewReader(fmt.Sprintf(session, portOf(s), steps))
	shell.WaitDelay = time.Second
	out, err := shell.CombinedOutput()
	output, status, survived := strings.Cut(string(out), "STATUS ")
	t.Logf("\n%s%s", steps, output)
	if !survived {
		t.Fatalf("the shell ended during the steps (%v), want them to return to the prompt", err)
	}
	return output, strings.HasPrefix(status, "0\n")
}

// follow runs steps against s. Each command must answer OK.
func follow(t *testing.T, s *locktest.Server, steps string) {
	t.Helper()
	output, ok := paste(t, s, strings.ReplaceAll(steps, "26379", portOf(s)))
	if !ok || strings.ReplaceAll(output, "OK\n", "") != "" {
		t.Fatalf("the steps printed %q (success: %v), want only OK", output, ok)
	}
}

// wantFailure runs steps against s. They must fail and print reason.
func wantFailure(t *testing.T, s *locktest.Server, steps, reason string) {
	t.Helper()
	output, ok := paste(t, s, steps)
	if ok || !strings.Contains(output, reason) || strings.Contains(output, "Switched") {
		t.Errorf("the steps printed %q (success: %v), want a failure with %q", output, ok, reason)
	}
}

// startFromFile starts a Redis with a redis.conf, which has the defaults and these lines.
func startFromFile(t *testing.T, lines ...string) *locktest.Server {
	s := locktest.StartRedis(t)
	_, port, _ := net.SplitHostPort(s.Addr)
	lines = append(lines, "bind 127.0.0.1", "port "+port, "dir "+s.Dir, "repl-diskless-sync-delay 0", "")
	s.Raw = []string{writeText(t, filepath.Join(s.Dir, "redis.conf"), strings.Join(lines, "\n"))}
	crashAndRestart(t, s)
	return s
}

func startWithData(t *testing.T, lines ...string) *locktest.Server {
	s := startFromFile(t, lines...)
	s.Do("EVAL", "for i = 1, ARGV[1] do redis.call('SET', 'order:' .. i, i) end return 1", 0, applicationKeys)
	s.Do("SAVE")
	return s
}

func writeText(t *testing.T, file, text string) string {
	t.Helper()
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func crashAndRestart(t *testing.T, s *locktest.Server) {
	t.Helper()
	s.Kill()
	if err := s.Start(); err != nil {
		t.Fatal(err)
	}
}

func requireData(t *testing.T, s *locktest.Server) {
	t.Helper()
	s.Await("\nloading:0", "INFO", "persistence")
	if got := len(s.Do("KEYS", "order:*").([]any)); got != applicationKeys {
		t.Fatalf("%d of the application's %d keys are left", got, applicationKeys)
	}
}

// The manual's setup steps survive a Redis crash after each one, and a lock stays held through the
// password change.
func TestManualStepsForOneServerSurviveRedisCrashes(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	for _, save := range []string{"CONFIG REWRITE", "ACL SAVE"} {
		t.Run(save, func(t *testing.T) {
			t.Parallel()
			aclfile := ""
			if save == "ACL SAVE" {
				aclfile = "aclfile " + writeText(t, filepath.Join(t.TempDir(), "users.acl"), "")
			}
			s := startWithData(t, aclfile)
			follow(t, s, stepsIn(t, "redis.md", "Persistence and memory", 1)[0])
			crashAndRestart(t, s)
			requireData(t, s)

			own := strings.NewReplacer("CONFIG REWRITE", save, "SECRET", "OLD", "default", "peer")
			acl := stepsIn(t, "security.md", "Redis", 2)
			follow(t, s, own.Replace("echo '"+strings.Join(strings.Fields(acl[0]), " ")+"' | redis-cli\n"+acl[1]))
			crashAndRestart(t, s)
			requireData(t, s)
			password := writeText(t, filepath.Join(t.TempDir(), "password"), "OLD")
			cfg := lockclient.Config{URL: s.URL(), Username: "peer", PasswordFile: password, TTL: 5 * time.Minute}
			held := locktest.Hold(t, locktest.Started(t, cfg), "job")

			for _, step := range stepsIn(t, "redis.md", "Change a password", 2) {
				follow(t, s, own.Replace(step))
				writeText(t, password, "NEW")
				crashAndRestart(t, s)
				requireData(t, s)
				if _, err := locktest.Started(t, cfg).TryAcquire(t.Context(), "job"); !errors.Is(err, lockclient.ErrHeld) {
					t.Fatalf("TryAcquire = %v, want ErrHeld", err)
				}
			}
			(&failoverSet{t: t}).await("the holder has connected again", func() bool { return held.Renew(t.Context()) == nil })
			if err := held.Release(t.Context()); err != nil {
				t.Error(err)
			}
			cfg.AllowTwoHolders = true // the last crash has paused new locks for five minutes
			useAll(t, locktest.Started(t, cfg), locktest.Started(t, cfg))
			_, err := locktest.Started(t, lockclient.Config{URL: "redis://peer:OLD@" + s.Addr}).TryAcquire(t.Context(), "job")
			wantCause(t, "the old password", err, lockclient.CausePassword)
		})
	}
}

func TestPasswordStepsLeaveTheWrongUserUnchanged(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	s := startFromFile(t, "user other on >OTHER", "user unprepared on >OLD")
	steps := stepsIn(t, "redis.md", "Change a password", 2)
	before := fmt.Sprint(s.Do("ACL", "LIST"))
	for user, refused := range map[string][]string{"default": steps, "missing": steps, "other": steps, "unprepared": steps[1:]} {
		for _, step := range refused {
			wantFailure(t, s, strings.ReplaceAll(step, "default", user), "does not exist")
		}
	}
	if got := fmt.Sprint(s.Do("ACL", "LIST")); got != before {
		t.Errorf("ACL LIST = %s, want it unchanged: %s", got, before)
	}
}

// Hosted servers often disable CONFIG.
func TestSettingStepsStopAtTheFirstError(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	s := startFromFile(t, `rename-command CONFIG ""`)
	for _, steps := range []string{stepsIn(t, "redis.md", "Persistence and memory", 1)[0], stepsIn(t, "redis.md", "If you allow two holders", 1)[0]} {
		output, ok := paste(t, s, steps)
		if ok || strings.Count(output, "ERR") != 1 {
			t.Errorf("the steps printed %q (success: %v), want a failure with one error", output, ok)
		}
	}
}

func TestManualStepsForSentinelSurviveRedisCrashes(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	primary := startWithData(t)
	replicaOf := "replicaof " + strings.Replace(primary.Addr, ":", " ", 1)
	replicas := []*locktest.Server{startFromFile(t, replicaOf), startFromFile(t, replicaOf)}
	sentinel := startSentinel(t, primary)
	steps := slices.Concat(stepsIn(t, "redis.md", "How long a failover takes", 1), stepsIn(t, "redis.md", "If you allow two holders", 1))
	for _, s := range append(replicas, primary) {
		follow(t, s, steps[1])
		crashAndRestart(t, s)
	}
	follow(t, sentinel, strings.Replace(steps[0], "mymaster", "main", 1))
	crashAndRestart(t, sentinel)
	sentinel.Await("down-after-milliseconds:5000", "SENTINEL", "MASTER", "main")
	primary.Await("min_slaves_good_slaves:2", "INFO", "replication")
	requireData(t, primary)
	cfg := lockclient.Config{URL: "redis+sentinel://" + sentinel.Addr + "/main", TTL: 35 * time.Second}
	held := locktest.Hold(t, locktest.Started(t, cfg), "job")

	// A primary that loses its replicas refuses renewals, but the holder's current lease stays
	// valid.
	for _, s := range replicas {
		s.Pause()
	}
	primary.Await("min_slaves_good_slaves:0", "INFO", "replication")
	if err := held.Renew(t.Context()); primary.Since("7.0") {
		wantCause(t, "a renewal", err, lockclient.CauseReadOnly)
	} else if err != nil {
		t.Errorf("Renew on Redis 6 without a replica = %v, want nil as the manual says", err)
	}
	if !held.Valid() {
		t.Error(held.Err())
	}
}
