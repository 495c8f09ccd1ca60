package main

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/peerhq/peer/agent/api"
)

func reloadVerb() *verb {
	return &verb{
		name:  "reload",
		form:  "[-o FORMAT] [--addr ADDR]",
		short: "have the running agent read its settings again",
		long: `
The agent reads its files again, as it does on SIGHUP. The flags and variables that it
was started with still apply. These settings change at once: tags, services and their
checks, seeds, the log level, the token, certificates, allowed hosts, access and DNS.
The command lists other changed settings, which need a restart. A restart is also needed
to change between HTTP and HTTPS, or to move DNS to an address that overlaps its old one.

If there is a mistake nothing changes, and the command prints its file, line and column.`,
		examples: `
			peer config validate && peer reload`,
		exits: []int{exitUnavailable, exitRefused, exitConfig},
		group: groupRun,
		flags: clientFlags(outputFlag()),
		run:   runReload,
	}
}

func runReload(inv *invocation) error {
	f, err := inv.format()
	if err != nil {
		return err
	}
	var r api.Reload
	body, err := inv.ask(http.MethodPost, "/v1/reload", nil, struct{}{}, &r)
	if err != nil {
		return err
	}
	inv.warnOf(r.Warnings)
	return inv.print(f, document{body: body, names: r.Applied, table: func(t *table, wide bool) {
		add := func(style, what string, paths []string) {
			if len(paths) > 0 {
				t.add(style, what, strings.Join(paths, " "))
			}
		}
		add(styleNone, "applied", r.Applied)
		add(styleWarn, "needs a restart", r.NeedsRestart)
		if wide || len(r.Applied)+len(r.NeedsRestart) == 0 {
			t.add(styleNone, "unchanged", fmt.Sprintf("%d settings", len(r.Unchanged)))
		}
	}})
}
