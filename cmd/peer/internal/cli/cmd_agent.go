package cli

import (
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/lifecycle"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/internal/base/cgroup"
)

// releasePagesAfter is the delay after startup until the memory that only startup used is released.
const releasePagesAfter = 10 * time.Second

func agentCommand() *cmdline.Command {
	return &cmdline.Command{
		Name:          "agent",
		Synopsis:      "[--name NAME] [--bind HOST:PORT] [--join HOST[:PORT]]... [--redis URL] [--config FILE] [FLAGS]",
		ShortSynopsis: "[FLAGS]",
		Summary:       "run this host's agent",
		Description: `
Runs this host's agent in the foreground. The agent uses gossip to find out which other
members are alive. It serves a local HTTP API for the other commands, as well as the status
page and metrics. The log goes to standard error.

Flags override environment variables, which override peer.yaml and the files in the conf.d
directory next to it. Every setting except services has a variable, named after its path in
the file: http.addr is PEER_HTTP_ADDR. An empty variable counts as unset. Other commands
also read PEER_HTTP_ADDR to find the agent. For those commands it can also be a URL or a
socket path, but the agent only uses a value of the form HOST:PORT. ` + "`peer config show`" + `
prints the resulting settings, and ` + "`peer config validate`" + ` checks them.

Without a gossip key the agent listens on loopback only, and admits only agents of the same
user. If a seed or Redis is unreachable, the agent starts anyway, reports the problem in its
status, and keeps trying. If it is configured with an address that this host does not have
yet, it waits for that address.

On SIGTERM or SIGINT the agent tells the other members that it is leaving, and exits within
five seconds. Its clients' locks remain held until they are released or expire. A second
signal stops it immediately. On SIGHUP it reloads its settings, as with ` + "`peer reload`" + `.

Under systemd it supports Type=notify, notify-reload and WatchdogSec. During startup,
` + "`systemctl status`" + ` shows what the agent is waiting for. While it waits for an address, the
agent extends the startup timeout, up to a total of five minutes. Journal entries have
priorities, so ` + "`journalctl -p warning`" + ` works. The journal records the time, so the agent
omits its own timestamps unless it logs in JSON.`,
		Examples: `
			# one agent, alone
			peer agent
			# a cluster of three hosts: the same key on each, with all three as seeds
			peer keygen -o gossip.key
			peer agent --encrypt-file gossip.key --join peer-1 --join peer-2 --join peer-3
			# with locks
			PEER_REDIS_URL=redis://:secret@10.0.0.9:6379 peer agent --config /etc/peer/peer.yaml`,
		ExitCodes: []int{exit.Config, exit.Signal},
		Page:      "configuration",
		Flags:     settingFlags(),
		Run:       action(runAgent),
	}
}

// runAgent runs the agent. If stderr is systemd's journal, every line gets a syslog priority. That
// includes the lines that bypass the logger: warnings about the settings, and the final error.
func runAgent(inv *invocation) error {
	stderr := inv.Stderr
	if !output.IsJournal(stderr, inv.locator.Environ.Get("JOURNAL_STREAM")) {
		return serveAgent(inv, stderr, func(w io.Writer) io.Writer { return w })
	}
	err := serveAgent(inv, stderr, func(w io.Writer) io.Writer { return output.JournalWriter{Out: w, Level: hclog.Warn} })
	code, quiet := exit.CodeOf(err)
	if err == nil || quiet {
		return err
	}
	printError(output.JournalWriter{Out: stderr, Level: hclog.Error}, err)
	return exit.WithCode(code, nil)
}

// serveAgent runs the agent until a signal or `peer leave` ends it. wrapWriter wraps the writer of
// all log lines and messages.
func serveAgent(inv *invocation, stderr io.Writer, wrapWriter func(io.Writer) io.Writer) error {
	// Catch signals before the start, so that they always cause a graceful stop.
	sigs := make(chan os.Signal, 4)
	signal.Notify(sigs, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	defer signal.Stop(sigs)

	// The agent continues if the reader of stdout or stderr is gone. SIGPIPE is caught,
	// not ignored, because child processes would inherit an ignored signal.
	sigpipe := make(chan os.Signal, 1)
	signal.Notify(sigpipe, syscall.SIGPIPE)
	defer signal.Stop(sigpipe)

	lifecycle.LimitMemory(cgroup.MemoryLimit())
	inv.Stderr = wrapWriter(stderr)
	startup := lifecycle.ReportStartup("reading the settings and the files that they name")
	defer startup.Close()
	effective, err := inv.locator.LoadSettings()
	if err != nil {
		return err
	}
	cfg := effective.Config
	cfg.Version = readBuildInfo().Version
	cfg.UserDefaults = true
	queue := output.NewLogWriter(stderr)
	defer queue.Close()
	inv.Stderr = wrapWriter(queue)
	cfg.Seams.Logger = inv.Logger(cfg.Log.Level, cfg.Log.Format == "json")
	cfg.Seams.LogDropped = queue.Dropped
	cfg.Seams.AddressMissing = startup.ReportMissingAddress
	startup.SetStep("resolving the addresses to listen on and to advertise")
	if !lifecycle.WaitForNetwork(inv, cfg, sigs) {
		return nil
	}
	startup.SetStep("opening the data directory and the ports")
	a, err := agent.Start(cfg)
	if err != nil {
		return fmt.Errorf("start agent: %w", err)
	}
	if runtime.GOOS != "linux" {
		cfg.Seams.Logger.Info("some guarantees are weaker on this system", "system", runtime.GOOS, "see", "peer help install")
	}
	startup.Ready(cfg.Seams.Logger)
	defer lifecycle.FeedWatchdog(cfg.Seams.Logger, a.Live)()
	defer time.AfterFunc(releasePagesAfter, func() {
		if err := lifecycle.ReleaseExecutablePages(); err != nil {
			cfg.Seams.Logger.Debug("failed to release the memory that only startup used", "err", err)
		}
	}).Stop()
	for {
		select {
		case <-a.Done():
			lifecycle.NotifySystemd(cfg.Seams.Logger, daemon.SdNotifyStopping)
			return lifecycle.Stop(inv, a, sigs, inv.Printer)
		case s := <-sigs:
			if s == syscall.SIGHUP {
				lifecycle.NotifySystemd(cfg.Seams.Logger, daemon.SdNotifyReloading+"\n"+daemon.SdNotifyMonotonicUsec())
				_, _ = a.Reload(inv) // Reload logs its result
				lifecycle.NotifySystemd(cfg.Seams.Logger, daemon.SdNotifyReady)
				continue
			}
			cfg.Seams.Logger.Info("leaving the cluster; a second signal stops the agent immediately", "signal", s.String())
			lifecycle.NotifySystemd(cfg.Seams.Logger, daemon.SdNotifyStopping)
			return lifecycle.Stop(inv, a, sigs, inv.Printer)
		}
	}
}
