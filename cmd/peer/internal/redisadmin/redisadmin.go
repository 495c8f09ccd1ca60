// Package redisadmin configures Redis servers and their Sentinels for `peer redis`. It uses only the
// Redis protocol: it edits no file, and runs no program.
//
// Each command repeats three steps until nothing is left to do. It surveys the servers (survey.go,
// report.go), makes a plan, and carries out the plan's first change. A plan is a pure function of the
// report (setup.go, switch.go, password.go), and every change shows in the next report. So a command can
// be interrupted and run again, or run twice at once. reconcile.go has that loop.
package redisadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/base/redisconn"
	"github.com/peerhq/peer/lockclient"
)

// Config configures an Admin.
type Config struct {
	redisconn.Settings
	Locks lockclient.Config // the settings of the clients

	DryRun bool
	Wait   time.Duration // how long to wait for other hosts

	LocalIPs []netip.Addr // the addresses of this host
	Lookup   func(ctx context.Context, network, host string) ([]netip.Addr, error)
	Dial     func(ctx context.Context, network, addr string) (net.Conn, error)
	// StartGuard, if it is set, starts a process that calls Recover if this one ends without calling dismiss.
	StartGuard func() (dismiss func(), err error)

	OnChange func(Change)        // called after each change, or for each one that a dry run would make
	OnWait   func(reason string) // called whenever the command begins to wait for something else
}

// An Admin runs one command. It is an interface so that its users do not reach go-redis's clients, which would add
// seconds to their builds; see lockclient/connection.go.
type Admin interface {
	Setup(ctx context.Context, adopt bool) (Result, error)
	Switch(ctx context.Context, untilSafe bool) (Result, error)
	Recover(ctx context.Context, pauseBegan time.Time) (Result, error)
	AddPassword(ctx context.Context, password, source string) (Result, error)
	FinishPassword(ctx context.Context) (Result, error)
	IsOneOfSeveralHosts(ctx context.Context) bool
}

type admin struct {
	cfg  Config
	opt  *redis.UniversalOptions
	want goal

	clientName string // of each connection; empty unless the user is known to be allowed to set one
}

// A goal is what the settings and the flags ask for.
type goal struct {
	name                       string // under which the Sentinels monitor the primary
	servers                    int    // lockclient.Config.Servers
	waitReplicas               int    // redis.wait_replicas
	password, sentinelPassword string
	usesTLS, usesUsers         bool

	adopt       bool
	untilSafe   bool
	newPassword string // from --add; empty with --finish
}

// New reads the files that cfg names.
func New(cfg Config) (Admin, error) {
	opt, err := redisconn.Options(cfg.Settings)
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
	return &admin{cfg: cfg, opt: opt, want: goal{
		name: opt.MasterName, servers: cfg.Locks.Servers(), waitReplicas: cfg.Locks.WaitReplicas,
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

	isSwitch bool // it makes the primary on this host a replica
}

// A plannedChange is a Change with the means to make it.
type plannedChange struct {
	Change
	target   node
	commands []command // sent in one write, so that no interruption comes between them
	// apply, if it is set, replaces commands. A waitError means that it has changed nothing yet.
	apply func(context.Context, *admin) (warnings []string, err error)
}

type command = []any

// A plan is the decision on one report. With no changes, no wait and no error, the work is done.
type plan struct {
	changes  []plannedChange
	wait     string // what must happen after the changes
	err      error  // a refusal; there are no changes then
	primary  string
	warnings []string
	// needsThisHost is true if locks would stop without this host.
	needsThisHost bool
	// mustSave has the Sentinels that must save their settings before the command succeeds. A report shows
	// only the settings in force, which an earlier run may have failed to save.
	mustSave []node
}

// change adds a change of n that also saves it.
func (p *plan) change(n node, summary string, commands ...command) {
	p.changes = append(p.changes, plannedChange{Server: n.label, Summary: summary, target: n, commands: append(commands, n.saveCommand())})
}

func (e endpoint) saveCommand() command {
	if e.isSentinel {
		return command{"SENTINEL", "FLUSHCONFIG"}
	}
	return command{"CONFIG", "REWRITE"}
}

// warn adds a warning, unless text is empty.
func (p *plan) warn(text string) {
	if text != "" {
		p.warnings = append(p.warnings, text)
	}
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
