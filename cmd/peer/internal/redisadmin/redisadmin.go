// Package redisadmin configures Redis servers and their Sentinels for `peer redis`. It uses only the
// Redis protocol: it edits no file, and runs no program.
//
// Each command repeats three steps until nothing is left to do. It surveys the servers (survey.go,
// report.go), makes a plan, and carries out the plan's first change. A plan is a pure function of the
// report (setup.go, switch.go, password.go), and every change shows in the next report. So a command can
// be interrupted and run again, or run twice at once.
package redisadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/redisconn"
	"github.com/peerhq/peer/internal/retry"
)

// Config configures an Admin.
type Config struct {
	redisconn.Settings
	MajorityOf int

	DryRun bool
	Wait   time.Duration // how long to wait for other hosts

	LocalIPs []netip.Addr // the addresses of this host
	Lookup   func(ctx context.Context, network, host string) ([]netip.Addr, error)
	Dial     func(ctx context.Context, network, addr string) (net.Conn, error)

	OnChange func(Change)        // called after each change, or for each one that a dry run would make
	OnWait   func(reason string) // called whenever the command begins to wait for something else
}

// An Admin runs one command.
type Admin struct {
	cfg  Config
	opt  *redis.UniversalOptions
	want goal

	clientName string // of each connection; empty unless the user is known to be allowed to set one
}

// A goal is what the settings and the flags ask for.
type goal struct {
	name                       string // under which the Sentinels monitor the primary
	servers                    int    // redis.majority_of
	password, sentinelPassword string
	usesTLS, usesUsers         bool

	adopt       bool
	newPassword string // from --add; empty with --finish
}

// New reads the files that cfg names.
func New(cfg Config) (*Admin, error) {
	opt, err := cfg.Options()
	if err != nil {
		return nil, exit.WithCode(exit.Config, err)
	}
	if opt.MasterName == "" {
		return nil, unsupported("this command needs Sentinels, so redis.url must have the form redis+sentinel://HOST,HOST,HOST/NAME; " +
			"for a single server or a Cluster, see `peer help redis`")
	}
	files := cfg.Files.Contents()
	if opt.TLSConfig != nil {
		files.AddTo(opt.TLSConfig)
	}
	return &Admin{cfg: cfg, opt: opt, want: goal{
		name: opt.MasterName, servers: cfg.MajorityOf,
		password: *cmp.Or(files.Password, &opt.Password), sentinelPassword: *cmp.Or(files.SentinelPassword, &opt.SentinelPassword),
		usesTLS:   opt.TLSConfig != nil,
		usesUsers: redisconn.HasACLUsers(opt),
	}}, nil
}

// A Result says what a command has done. It is also valid beside an error.
type Result struct {
	Primary  string   `json:"primary"` // HOST:PORT; empty if there is none yet
	Changed  bool     `json:"changed"` // after a dry run: something would change
	Changes  []Change `json:"changes"`
	Waiting  string   `json:"waiting,omitempty"` // what a dry run would wait for after the changes
	Warnings []string `json:"warnings,omitempty"`
}

// A Change is one step of a plan.
type Change struct {
	Server  string `json:"server"` // such as "Redis on host-a"
	Summary string `json:"change"` // such as "require the password"

	target   endpoint
	commands []command // sent in one write, so that no interruption comes between them
	// apply, if it is set, replaces commands. Its warning may be empty.
	apply func(context.Context, *Admin) (warning string, err error)
}

type command = []any

// A plan is the decision on one report. With no changes, no wait and no error, the work is done.
type plan struct {
	changes  []Change
	wait     string // what must happen after the changes
	err      error  // a refusal; there are no changes then
	primary  string
	warnings []string
}

// change adds a change of n that also saves it.
func (p *plan) change(n node, summary string, commands ...command) {
	save := command{"CONFIG", "REWRITE"}
	if n.isSentinel {
		save = command{"SENTINEL", "FLUSHCONFIG"}
	}
	p.changes = append(p.changes, Change{Server: n.label, Summary: summary, target: n.endpoint, commands: append(commands, save)})
}

// stop ends p with err, which is nil, a waitError or a refusal.
func (p *plan) stop(err error) plan {
	if wait, ok := errors.AsType[waitError](err); ok {
		p.wait = string(wait)
	} else if err != nil {
		p.err = err
		p.changes = nil
	}
	return *p
}

// A waitError is an obstacle that may pass by itself, or through a command on another host.
type waitError string

func (e waitError) Error() string { return string(e) }

func waitf(format string, args ...any) error { return waitError(fmt.Sprintf(format, args...)) }

func refusef(format string, args ...any) error {
	return exit.WithCode(exit.Refused, fmt.Errorf(format, args...))
}

func unsupported(text string) error { return exit.WithCode(exit.Config, errors.New(text)) }

const (
	pollInterval = 500 * time.Millisecond
	// repeatInterval gives a change time to show in the reports. A Sentinel pings once a second.
	repeatInterval = 5 * time.Second
	// maxFailures is how many failures in a row end a command. A change of Redis's addresses resets the new
	// connections of other runs, and can itself fail at the moment when Redis forks.
	maxFailures = 3
)

// reconcile carries out plans until one has nothing left to do.
func (a *Admin) reconcile(ctx context.Context, nextPlan func(done []Change) plan) (Result, error) {
	result := Result{Changes: []Change{}}
	deadline := time.Now().Add(a.cfg.Wait)
	lastMade := map[string]time.Time{}
	var lastWait string
	var changeWarnings []string
	failures := 0
	pauseToRetry := func() bool {
		failures++
		if failures >= maxFailures {
			return false
		}
		retry.Sleep(ctx, pollInterval)
		return true
	}
	for {
		p := nextPlan(result.Changes)
		if ctx.Err() != nil {
			return result, context.Cause(ctx)
		}
		result.Primary = p.primary
		result.Warnings = slices.Concat(changeWarnings, p.warnings)
		if a.cfg.DryRun {
			for _, c := range p.changes {
				a.record(&result, c)
			}
			result.Waiting = p.wait
			return result, p.err
		}
		if code, _ := exit.CodeOf(p.err); code == exit.Unavailable && pauseToRetry() {
			continue
		}
		if len(p.changes) > 0 {
			c := p.changes[0]
			id := c.Server + ": " + c.Summary
			previous, isRepeat := lastMade[id]
			mayRepeat := time.Since(previous) >= repeatInterval && time.Now().Before(deadline)
			if !isRepeat || mayRepeat {
				warning, err := a.apply(ctx, c)
				if err != nil && c.apply == nil && pauseToRetry() { // a handover would pause the writes again
					continue
				}
				if err != nil {
					return result, err
				}
				failures = 0
				if warning != "" {
					changeWarnings = append(changeWarnings, warning)
				}
				lastMade[id] = time.Now()
				a.record(&result, c)
				continue
			}
			p.wait = fmt.Sprintf("the change %q has not taken effect in %s; if this lasts, check its log", c.Summary, c.Server)
		}
		switch {
		case p.wait == "":
			return result, p.err
		case !time.Now().Before(deadline):
			return result, exit.WithCode(exit.Timeout, fmt.Errorf("gave up after %v (--wait): %s", a.cfg.Wait, p.wait))
		case p.wait != lastWait:
			lastWait = p.wait
			a.cfg.OnWait(p.wait)
		}
		failures = 0
		retry.Sleep(ctx, pollInterval)
	}
}

func (a *Admin) record(result *Result, c Change) {
	result.Changed = true
	result.Changes = append(result.Changes, c)
	a.cfg.OnChange(c)
}

// apply makes the change c.
func (a *Admin) apply(ctx context.Context, c Change) (warning string, err error) {
	if c.apply != nil {
		return c.apply(ctx, a)
	}
	rdb, err := a.connect(ctx, c.target)
	if err != nil {
		return "", exit.WithCode(exit.Unavailable, fmt.Errorf("connect to %s: %w", c.Server, err))
	}
	defer rdb.Close()
	if !c.target.isSentinel {
		if err := rdb.ConfigRewrite(ctx).Err(); err != nil {
			return "", refusef("%s cannot save its settings (%w): start it with a configuration file, in a directory that it may write to", c.Server, err)
		}
	}
	err = send(ctx, rdb, c.commands...)
	doneByAnotherRun := redis.HasErrorPrefix(err, "Duplicate") || redis.HasErrorPrefix(err, "No such master")
	if err == nil || doneByAnotherRun {
		return "", nil
	}
	if redis.HasErrorPrefix(err, "unknown command") { // this error quotes the arguments, which may include a password
		return "", fmt.Errorf("%s: failed to %s: a command is disabled; remove rename-command from its configuration", c.Server, c.Summary)
	}
	return "", fmt.Errorf("%s: failed to %s: %w; check its log, and run this command again", c.Server, c.Summary, err)
}

// send sends commands in one write, and returns the first error.
func send(ctx context.Context, rdb *redis.Client, commands ...command) error {
	pipe := rdb.Pipeline()
	for _, c := range commands {
		pipe.Do(ctx, c...)
	}
	_, err := pipe.Exec(ctx)
	return err
}
