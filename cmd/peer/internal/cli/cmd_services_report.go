package cli

import (
	"math"
	"strconv"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
)

func passCommand() *cmdline.Command {
	return &cmdline.Command{
		Name: "pass", Synopsis: "[--warning | --critical] [--output TEXT] [--addr ADDR] NAME", Summary: "report the health of a service with a ttl",
		Description: `
Reports that the service NAME, or the instance with that id, is healthy. With --warning or
--critical it reports that state instead. The report is valid for the ttl with which the
service was registered. A report outlasts a restart of the agent. On Linux, a healthy one
does not outlast a reboot.`,
		Examples:  "\n\t\t\tpeer services pass batch\n\t\t\tpeer services pass batch --warning --output 'queue is long'",
		ExitCodes: []int{exit.Negative, exit.Unavailable, exit.Refused},
		Flags: clientFlags(
			cmdline.Flag{Name: "warning", Kind: cmdline.Switch, Usage: "report a warning: the instance is used only if no other is left"},
			cmdline.Flag{Name: "critical", Kind: cmdline.Switch, Usage: "report a failure: the instance is out of rotation"},
			cmdline.Flag{Name: "output", Usage: "explain the state with `TEXT`"}),
		Args: []cmdline.Arg{{Name: "NAME", Complete: completeLocalServices}},
		Run: action(func(inv *invocation) error {
			r := api.PassRequest{Output: inv.Flag("output")}
			switch {
			case inv.Bool("warning") && inv.Bool("critical"):
				return exit.Usagef("--warning and --critical: give one of them")
			case inv.Bool("warning"):
				r.Health = api.HealthWarning
			case inv.Bool("critical"):
				r.Health = api.HealthCritical
			}
			c, err := inv.locator.Client()
			if err != nil {
				return err
			}
			return c.Pass(inv, inv.Args[0], r)
		}),
	}
}

func loadCommand() *cmdline.Command {
	return &cmdline.Command{
		Name: "load", Synopsis: "[--addr ADDR] NAME LOAD", Summary: "report the load of a service on this host",
		Description: `
Reports the load of the service NAME on this host, or of the instance with that id. A LOAD
of 0 is idle, 1 is fully loaded, and more than 1 means that requests are waiting. The value
is valid for half a minute. The policies least_loaded and fastest use it.`,
		Examples:  "\n\t\t\tpeer services load web 0.7\n\t\t\t# use the host's load average\n\t\t\tpeer services load web \"$(awk -v n=\"$(nproc)\" '{print $1/n}' /proc/loadavg)\"",
		ExitCodes: []int{exit.Negative, exit.Unavailable, exit.Refused},
		Flags:     clientFlags(),
		Args:      []cmdline.Arg{{Name: "NAME", Complete: completeLocalServices}, {Name: "LOAD"}},
		Run: action(func(inv *invocation) error {
			load, err := strconv.ParseFloat(inv.Args[1], 64)
			if err != nil || !(load >= 0) || math.IsInf(load, 0) { // the negation also rejects NaN
				return exit.Usagef("load %q: want a number: 0 is idle, 1 is full capacity", inv.Args[1])
			}
			c, err := inv.locator.Client()
			if err != nil {
				return err
			}
			return c.SetLoad(inv, inv.Args[0], load)
		}),
	}
}
