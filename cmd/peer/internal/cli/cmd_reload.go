package cli

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/output"
)

func reloadCommand() *cmdline.Command {
	return &cmdline.Command{
		Name:     "reload",
		Synopsis: "[-o FORMAT] [--addr ADDR]",
		Summary:  "make the running agent reload its settings",
		Description: `
The agent reads its files again, as it does on SIGHUP. The flags and variables that it was
started with still apply. These settings take effect immediately: tags, services and their
checks, seeds, the log level, the token, certificates, allowed hosts, access and DNS. The
command lists other changed settings, which need a restart, and then exits with status 2.
A restart is also needed to change between HTTP and HTTPS, or to move DNS to an address
that overlaps its old one.

If a setting is invalid nothing changes, and the command prints its file, line and column.`,
		Examples: `
			peer config validate && peer reload`,
		ExitCodes: []int{exit.Negative, exit.Unavailable, exit.Refused, exit.Config},
		Page:      "configuration",
		Flags:     clientFlags(outputFlag()),
		Run:       action(runReload),
	}
}

func runReload(inv *invocation) error {
	inv.locator.TokenMayBeStale = true
	f, err := inv.outputFormat()
	if err != nil {
		return err
	}
	var r api.Reload
	body, err := inv.request(http.MethodPost, "/v1/reload", nil, struct{}{}, &r)
	if err != nil {
		return err
	}
	inv.Warn(r.Warnings)
	err = inv.Print(f, output.Document{Body: body, Names: r.Applied, FillTable: func(t *output.Table, wide bool) {
		add := func(style, what string, paths []string) {
			if len(paths) > 0 {
				t.Add(style, what, strings.Join(paths, " "))
			}
		}
		add(output.Plain, "applied", r.Applied)
		add(output.Warn, "needs a restart", r.NeedsRestart)
		if wide || len(r.Applied)+len(r.NeedsRestart) == 0 {
			t.Add(output.Plain, "unchanged", fmt.Sprintf("%d settings", len(r.Unchanged)))
		}
	}})
	if err == nil && len(r.NeedsRestart) > 0 {
		return exit.WithCode(exit.Negative, fmt.Errorf("restart the agent to apply %s; any other changes are in effect", strings.Join(r.NeedsRestart, ", ")))
	}
	return err
}
