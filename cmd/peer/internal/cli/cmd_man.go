package cli

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/manual"
)

func manCommand() *cmdline.Command {
	return &cmdline.Command{
		Name:     "man",
		Synopsis: "[DIR]",
		Summary:  "write the manual as man pages",
		Description: `
Writes man pages for peer, for each command (peer-COMMAND) and for each topic of the manual
(peer-TOPIC) to DIR, in man1 and man7. Without DIR it prints the main page.`,
		Examples: `
			# for this user
			peer man ~/.local/share/man
			# read one without installing anything
			peer man | man -l -`,
		Page: "install",
		Args: []cmdline.Arg{{Name: "DIR", Kind: cmdline.Path, Optional: true}},
		Run: action(func(inv *invocation) error {
			if len(inv.Args) == 0 || inv.Args[0] == "-" {
				_, err := inv.Stdout.Write(overviewPage())
				return err
			}
			return writeMan(inv, inv.Args[0])
		}),
	}
}

// writeMan writes all pages below dir.
func writeMan(inv *invocation, dir string) error {
	pages := map[string][]byte{"man1/peer.1": overviewPage()}
	pending := App().Commands
	for len(pending) > 0 {
		cmd := pending[0]
		pending = append(pending[1:], cmd.Subcommands...)
		name, page := cmd.Man()
		pages["man1/"+name+".1"] = page
	}
	for _, name := range manual.Topics {
		page, _ := manual.Page(name)
		_, body, _ := strings.Cut(page, "\n")
		pages["man7/peer-"+name+".7"] = cmdline.ManPage("peer-"+name, 7, manual.Title(page), body)
	}
	for name, page := range pages {
		path := filepath.Join(dir, filepath.FromSlash(name))
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(path, page, 0o644); err != nil {
			return err
		}
	}
	inv.Note("wrote %d pages under %s", len(pages), dir)
	return nil
}

func overviewPage() []byte {
	return cmdline.ManPage("peer", 1, "cluster membership, service discovery, load balancing, locks and leader election",
		"# DESCRIPTION\n\n"+cmdline.CodeBlock(overviewWithTopics()))
}
