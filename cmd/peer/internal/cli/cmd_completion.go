package cli

import (
	"fmt"

	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/packaging"
)

func completionCommand() *cmdline.Command {
	return &cmdline.Command{
		Name:     "completion",
		Synopsis: "bash|zsh|fish",
		Summary:  "print the completion script for a shell",
		Description: `
Prints a script that completes commands, flags, members, services, locks, policies and key
fingerprints. After ` + "`--`" + ` it completes the command that you want to run.`,
		Examples: `
			# bash, for this user
			peer completion bash >~/.local/share/bash-completion/completions/peer
			# zsh: into a directory of $fpath
			peer completion zsh >~/.zsh/completions/_peer
			# fish
			peer completion fish >~/.config/fish/completions/peer.fish`,
		Page: "install",
		Args: []cmdline.Arg{{Name: "bash|zsh|fish", Complete: cmdline.FixedCompleter("bash", "zsh", "fish")}},
		Run: action(func(inv *invocation) error {
			s, ok := packaging.Completion[inv.Args[0]]
			if !ok {
				return exit.Usagef("no completion for %q; want bash, zsh or fish", inv.Args[0])
			}
			_, err := fmt.Fprint(inv.Stdout, s)
			return err
		}),
	}
}
