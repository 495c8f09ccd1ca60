package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/hashicorp/go-hclog"
	"github.com/peerhq/peer/agent"
)

// leaveWithin bounds a graceful stop, from the signal to the exit.
const leaveWithin = 4500 * time.Millisecond

// echo is how long after the first signal another one is ignored: timeout(1) and others
// signal a process and then its process group.
const echo = 200 * time.Millisecond

// startLasts is how long after the start returnPages is called.
const startLasts = 10 * time.Second

func agentVerb() *verb {
	return &verb{
		name:  "agent",
		form:  "[--name NAME] [--bind HOST:PORT] [--join HOST[:PORT]]... [--redis URL] [--config FILE] [FLAGS]",
		short: "run this host's agent",
		long: `
Runs the agent of this host in the foreground. The agent finds out through gossip which
other hosts are alive. It answers on a local HTTP endpoint; all other commands, the
status page and the metrics use it. The log goes to standard error.

Flags take precedence over environment variables, these over peer.yaml and the files in
conf.d beside it, and these over the defaults. Every setting but services has a variable,
named after its path in the file: http.addr is PEER_HTTP_ADDR. An empty variable counts
as unset. Other commands also read PEER_HTTP_ADDR, to find the agent. There it may be a
URL or the path of a socket; the agent itself uses only HOST:PORT. ` + "`peer config show`" + `
prints the resulting settings, and ` + "`peer config validate`" + ` checks them.

Without a gossip key the agent listens on loopback only. If a seed or the Redis does not
answer, the agent starts all the same, reports it in its status, and keeps trying. It
waits for an address that this host does not have yet.

On SIGTERM and SIGINT it gives up its locks, tells the other members that it leaves, and
ends within five seconds. A second signal ends it at once. On SIGHUP it reads its
settings again, like ` + "`peer reload`" + `. Under systemd it supports Type=notify,
notify-reload and WatchdogSec.`,
		examples: `
			# one agent, alone
			peer agent
			# a cluster of three hosts: the same key on each, and one another as seeds
			peer keygen -o /var/lib/peer/gossip.key
			peer agent --encrypt-file /var/lib/peer/gossip.key --join peer-1 --join peer-2 --join peer-3
			# with locks
			PEER_REDIS_URL=redis://:secret@10.0.0.9:6379 peer agent --config /etc/peer/peer.yaml`,
		exits: []int{exitConfig, exitSignal},
		group: groupRun,
		flags: flagsOf(),
		run:   runAgent,
	}
}

func runAgent(inv *invocation) error {
	// Catch signals before the start, so that they always cause a graceful stop.
	sigs := make(chan os.Signal, 4)
	signal.Notify(sigs, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	defer signal.Stop(sigs)

	// The agent continues if the reader of stdout or stderr is gone. SIGPIPE is caught,
	// not ignored, because child processes would inherit an ignored signal.
	pipes := make(chan os.Signal, 1)
	signal.Notify(pipes, syscall.SIGPIPE)
	defer signal.Stop(pipes)

	e, err := inv.load()
	if err != nil {
		return err
	}
	cfg := e.Config
	cfg.Version = readBuild().Version
	stderr := inv.queueStderr()
	defer stderr.close()
	cfg.Seams.Logger = inv.logger(cfg.Log)
	cfg.Seams.LogDropped = stderr.dropped.Load
	if !waitForNetwork(inv, cfg, sigs) {
		return nil
	}
	a, err := agent.Start(cfg)
	if err != nil {
		return fmt.Errorf("start agent: %w", err)
	}
	if runtime.GOOS != "linux" {
		cfg.Seams.Logger.Info("some promises are weaker on this system", "system", runtime.GOOS, "see", "peer help install")
	}
	notifySystemd(cfg.Seams.Logger, daemon.SdNotifyReady)
	defer feedWatchdog(cfg.Seams.Logger, a.Live)()
	defer time.AfterFunc(startLasts, func() {
		if err := returnPages(); err != nil {
			cfg.Seams.Logger.Debug("cannot return the memory of the start", "err", err)
		}
	}).Stop()
	for {
		select {
		case <-a.Done():
			notifySystemd(cfg.Seams.Logger, daemon.SdNotifyStopping)
			return inv.end(sigs, a)
		case s := <-sigs:
			if s == syscall.SIGHUP {
				notifySystemd(cfg.Seams.Logger, daemon.SdNotifyReloading+"\n"+daemon.SdNotifyMonotonicUsec())
				_, _ = a.Reload(inv) // it logs the result
				notifySystemd(cfg.Seams.Logger, daemon.SdNotifyReady)
				continue
			}
			cfg.Seams.Logger.Info("leaving; another signal ends the agent at once", "signal", s.String())
			notifySystemd(cfg.Seams.Logger, daemon.SdNotifyStopping)
			return inv.end(sigs, a)
		}
	}
}

// stopper is an agent, or a devCluster.
type stopper interface{ Stop(context.Context) error }

// end stops s gracefully. Another signal, except SIGHUP, makes it return at once.
func (inv *invocation) end(sigs <-chan os.Signal, s stopper) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(inv), leaveWithin)
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- s.Stop(ctx) }()
	began, late := time.Now(), time.After(leaveWithin+250*time.Millisecond)
	for {
		select {
		case err := <-done:
			if err != nil && !errors.Is(err, context.DeadlineExceeded) {
				inv.note("stopped, with errors: %v", err)
			}
			return nil
		case <-late:
			inv.note("stopped; leaving the cluster took longer than %v", leaveWithin)
			return nil
		case sig := <-sigs:
			if sig != syscall.SIGHUP && time.Since(began) >= echo {
				return bySignal(sig)
			}
		}
	}
}

// queueStderr replaces inv's stderr by a logWriter, which the caller must close.
func (inv *invocation) queueStderr() *logWriter {
	w := newLogWriter(inv.stderr)
	inv.program = &program{stdin: inv.stdin, stdout: inv.stdout, stderr: w, environ: inv.environ}
	return w
}

// logger returns a logger that writes to stderr.
func (inv *invocation) logger(c agent.LogConfig) hclog.Logger {
	o := &hclog.LoggerOptions{
		Name:       "peer",
		Level:      hclog.LevelFromString(c.Level),
		Output:     inv.stderr,
		JSONFormat: c.Format == "json",
	}
	if o.JSONFormat {
		o.Output = jsonWriter{inv.stderr}
	}
	if inv.colour(inv.stderr) {
		o.Color = hclog.ForceColor // AutoColor needs an *os.File
	}
	if o.Level == hclog.NoLevel {
		o.Level = hclog.Info
	}
	return hclog.NewInterceptLogger(o)
}

// notifySystemd sends state to systemd, if it runs this process.
func notifySystemd(l hclog.Logger, state string) {
	if _, err := daemon.SdNotify(false, state); err != nil {
		l.Warn("cannot tell systemd", "state", state, "err", err)
	}
}
