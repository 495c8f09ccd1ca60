package cli

import (
	"slices"
	"strings"

	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
)

// stopSignals are the values of --stop-signal.
var stopSignals = []string{"TERM", "INT", "QUIT", "HUP", "USR1", "USR2", "WINCH"}

// stopSignalFlag returns --stop-signal. Its help begins with when it applies.
func stopSignalFlag(when string) cmdline.Flag {
	return cmdline.Flag{
		Name: "stop-signal", NotEmpty: true, Complete: cmdline.FixedCompleter(stopSignals...),
		Usage: when + ", send `SIGNAL` to COMMAND's main process (default: TERM, which goes to all processes if COMMAND is a shell)",
	}
}

// stopSignalOf returns the value of --stop-signal without "SIG", or "" if the flag is not set.
func stopSignalOf(inv *invocation) (string, error) {
	name := strings.TrimPrefix(strings.ToUpper(inv.Flag("stop-signal")), "SIG")
	if inv.IsSet("stop-signal") && !slices.Contains(stopSignals, name) {
		return "", exit.Usagef("--stop-signal %q: want one of %s", inv.Flag("stop-signal"), strings.Join(stopSignals, ", "))
	}
	return name, nil
}
