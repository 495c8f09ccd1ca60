package cli

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/cmd/peer/internal/runner"
	"github.com/peerhq/peer/lockclient"
)

const (
	defaultGrace = 5 * time.Second // the default time between SIGTERM and SIGKILL
	minGrace     = 10 * time.Millisecond
)

// jobAction is like action, for the commands that run the user's program, COMMAND, as a child
// process (lock, elect, watch). Messages and the final error go through a queue, so that a blocked
// standard error neither stops the work nor keeps the process from exiting.
func jobAction(run func(*invocation) error) func(*cmdline.Call) error {
	return func(c *cmdline.Call) error {
		if err := runner.CheckSystem(c.Name); err != nil {
			return err
		}
		if err := listHint(c); err != nil {
			return err
		}
		c.NoteQueue = output.NewQueue(c.Stderr, c.Name)
		defer c.NoteQueue.Flush()
		err := action(run)(c)
		code, quiet := exit.CodeOf(err)
		if _, usage := errors.AsType[exit.UsageError](err); err == nil || quiet || usage {
			return err
		}
		printError(c.NoteQueue, err)
		return exit.WithCode(code, nil)
	}
}

// newJob returns a job with the flags that lock, elect and watch have in common.
func newJob(inv *invocation) *runner.Spec {
	j := &runner.Spec{Grace: inv.Duration("grace"), Environ: inv.Environ, Out: inv.Printer}
	j.Role = api.RoleWork
	j.WaitForever = !inv.IsSet("wait")
	j.ConnectWait = inv.Duration("connect-wait")
	j.TTL = inv.Duration("ttl")
	j.Slots = inv.Int("slots")
	j.Shared = inv.Bool("shared")
	// PEER_REDIS_HISTORY is normally read with the Redis settings. Those are not loaded when the
	// lock is taken through the agent, so read it here too.
	j.NoHistory = inv.Bool("no-history") || inv.Environ.Get("PEER_REDIS_HISTORY") == "false"
	if inv.IsSet("wait-replicas") {
		j.ErrWithoutRedis = exit.Usagef("--wait-replicas needs --redis; this host's agent uses its own setting redis.wait_replicas")
	}
	return j
}

func connectWaitFlag() cmdline.Flag {
	return cmdline.Flag{Name: "connect-wait", Kind: cmdline.Duration, Usage: "keep trying for `DURATION` while the agent or Redis is unavailable"}
}

// newLockJob returns the validated job of `peer lock` or `peer elect`.
func newLockJob(inv *invocation) (*runner.Spec, error) {
	j := newJob(inv)
	j.Wait = inv.Duration("wait")
	j.MinHold = inv.Duration("at-least")
	j.TimeoutExitCode = inv.Int("exit-on-timeout")
	var err error
	if j.Name, j.Args, err = splitAtDashes(inv, "NAME", "the NAME of the lock"); err != nil {
		return nil, err
	}
	switch {
	case j.Wait < 0:
		return nil, exit.Usagef("--wait %v: want 0 or more; leave it out to wait forever", j.Wait)
	case j.MinHold < 0 || j.MinHold > lockclient.MaxAtLeast:
		return nil, exit.Usagef("--at-least %v: want 0 to %v (one week)", j.MinHold, lockclient.MaxAtLeast)
	case j.MinHold > 0 && (j.Slots > 0 || j.Shared):
		return nil, exit.Usagef("--at-least does not go with --slots or --shared: only an exclusive lock can be kept after its holder has exited")
	case j.Shared && inv.IsSet("slots"):
		return nil, exit.Usagef("--slots and --shared do not go together: --slots allows at most N holders, and --shared allows any number")
	case j.TimeoutExitCode < 0 || j.TimeoutExitCode > 255:
		return nil, exit.Usagef("--exit-on-timeout %d: want 0 to 255", j.TimeoutExitCode)
	}
	return j, validateJob(inv, j)
}

// splitAtDashes splits the arguments `WORD -- COMMAND ARG...` at the first `--`. Error messages refer
// to WORD as argName (such as "NAME") or as argPhrase (such as "the NAME of the lock").
func splitAtDashes(inv *invocation, argName, argPhrase string) (word string, argv []string, err error) {
	i := slices.Index(inv.Args, "--")
	switch {
	case len(inv.Args) == 0:
		return "", nil, exit.Usagef("%s and a COMMAND are missing", argPhrase)
	case i < 0:
		return "", nil, exit.Usagef("`--` is missing between %s and COMMAND", argName)
	case i == 0 || inv.Args[0] == "":
		return "", nil, exit.Usagef("%s is missing before `--`", argPhrase)
	case i > 1:
		return "", nil, exit.Usagef("only %s may come before `--`, not also %q", argPhrase, inv.Args[1])
	case len(inv.Args) == 2 || inv.Args[2] == "":
		return "", nil, exit.Usagef("COMMAND is missing after `--`")
	}
	return inv.Args[0], inv.Args[2:], nil
}

// validateJob validates --slots, --connect-wait, --ttl and --grace, sets the default of --grace, and
// finds COMMAND. If that fails, it sets StartErr.
func validateJob(inv *invocation, j *runner.Spec) error {
	switch {
	case inv.IsSet("slots") && j.Slots < 1:
		return exit.Usagef("--slots %d: want 1 or more", j.Slots)
	case j.ConnectWait < 0:
		return exit.Usagef("--connect-wait %v: want 0 or more", j.ConnectWait)
	case j.TTL < lockclient.MinTTL || j.TTL > lockclient.MaxTTL:
		return exit.Usagef("--ttl %v: want %v to %v", j.TTL, lockclient.MinTTL, lockclient.MaxTTL)
	case !inv.IsSet("grace"):
		j.Grace = min(defaultGrace, j.TTL/3)
	case j.Grace < minGrace:
		return exit.Usagef("--grace %v: want %v or more", j.Grace, minGrace)
	case j.Name != "" && j.Grace > j.TTL/2:
		return exit.Usagef("--grace %v: want at most half of --ttl, which is %v, to leave time for renewing the lock", j.Grace, j.TTL/2)
	}
	j.Command = filepath.Base(j.Args[0])
	j.Path, j.StartErr = findCommand(inv, j.Args[0])
	return nil
}

// findCommand returns the path of COMMAND, which it searches as execvp(3) does.
func findCommand(inv *invocation, name string) (string, error) {
	paths := []string{name}
	if !strings.Contains(name, "/") {
		dirs, set := os.LookupEnv("PATH")
		if !set {
			dirs = "/bin:/usr/bin"
		}
		paths = strings.Split(dirs, ":")
		for i, dir := range paths {
			paths[i] = cmp.Or(dir, ".") + "/" + name
		}
	}
	code := exit.NotFound
	why := "was not found"
	for _, path := range paths {
		_, err := exec.LookPath(path)
		if err == nil {
			return path, nil
		}
		// An unreadable directory in PATH must not turn "not found" into "permission denied".
		_, statErr := os.Stat(path)
		explicitButInaccessible := path == name && !errors.Is(statErr, fs.ErrNotExist)
		if statErr == nil || explicitButInaccessible {
			code = exit.NotRunnable
			why = "cannot be run: " + errors.Unwrap(err).Error()
		}
	}
	looksLikeShell := strings.ContainsAny(name, " \t\n|&;<>$=") || name == "cd" || name == "source"
	if code == exit.NotFound && looksLikeShell {
		why += "; COMMAND runs without a shell, so write a shell command as: -- sh -c '...'"
	}
	return "", exit.WithCode(code, errors.New(inv.Name+": COMMAND "+name+" "+why))
}
