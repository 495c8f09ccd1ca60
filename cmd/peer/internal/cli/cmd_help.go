package cli

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/manual"
	"github.com/peerhq/peer/internal/base/spell"
)

func helpCommand() *cmdline.Command {
	return &cmdline.Command{
		Name:          "help",
		Synopsis:      "[COMMAND | TOPIC]",
		ShortSynopsis: "[COMMAND | TOPIC]",
		Summary:       "list the manual's topics, or show help on a command or topic",
		Description: "Lists all commands and topics, or prints the help on one of them. `peer COMMAND --help` is the same.\n" +
			"Any other word lists the sections of the manual that mention it, and a warning's code is explained.\n`peer man` writes it all as man pages.",
		Args: []cmdline.Arg{{Name: "COMMAND | TOPIC", Optional: true, Complete: completeHelpSubjects}, {Optional: true, Repeats: true, Complete: completeHelpSubjects}},
		Run: action(func(inv *invocation) error {
			if len(inv.Args) == 0 {
				return inv.PrintBody([]byte(overviewWithTopics()))
			}
			if page, ok := manual.Page(inv.Args[0]); ok && len(inv.Args) == 1 {
				_, err := io.WriteString(inv.Stdout, page)
				return err
			}
			all := App().Commands
			if cmdline.Find(all, inv.Args[0]) == nil {
				return searchManual(inv.Stdout, inv.Args)
			}
			parent := ""
			var cmd *cmdline.Command
			for _, word := range inv.Args {
				cmd = cmdline.Find(all, word)
				if cmd == nil {
					found := printSections(inv.Stdout, strings.Join(inv.Args, " "))
					if found && len(all) == 0 { // word cannot be a mistyped subcommand
						return exit.WithCode(exit.Usage, nil)
					}
					return cmdline.UnknownCommandError(parent, word, all)
				}
				parent = parent + word + " "
				all = cmd.Subcommands
			}
			return inv.PrintBody([]byte(cmd.Help()))
		}),
	}
}

// searchManual prints what the manual has on words, the first of which is not a command. Its error
// has the status exit.Usage even after a successful search, so that scripts can test for a command.
func searchManual(w io.Writer, words []string) error {
	phrase := strings.Join(words, " ")
	if meaning := manual.Warning(phrase); meaning != "" {
		fmt.Fprintf(w, "The warning code %s: %s\n\n", phrase, meaning)
	}
	kind, hint := helpHint(words[0])
	topic := manual.TopicFor(phrase)
	if topic != "" {
		fmt.Fprintf(w, "For %q, read `peer help %s`.\n\n", phrase, topic)
		hint = ""
	}
	found := printSections(w, phrase)
	if !found && topic == "" {
		if hint == "" {
			return cmdline.UnknownCommandError("", words[0], nil)
		}
		return exit.Usagef("unknown %s %q; %s", kind, words[0], hint)
	}
	if hint == "" {
		return exit.WithCode(exit.Usage, nil)
	}
	return exit.WithCode(exit.Usage, errors.New(hint))
}

// printSections lists the sections of the manual that mention phrase, and reports whether there are any.
func printSections(w io.Writer, phrase string) bool {
	var rows [][2]string
	for _, section := range manual.Search(phrase) {
		rows = append(rows, [2]string{"peer help " + section.Topic, section.Heading})
	}
	if len(rows) == 0 {
		return false
	}
	fmt.Fprintf(w, "These sections of the manual mention %q:\n%s\n", phrase, cmdline.Columns(rows))
	return true
}

// helpHint returns advice on the command or topic that word may stand for, or "" for both results.
func helpHint(word string) (kind, hint string) {
	if hint := commandHint(word); hint != "" {
		return "command", hint
	}
	all := App().Commands
	if page := spell.Nearest(word, append(cmdline.Names(all), manual.Topics...)); slices.Contains(manual.Topics, page) {
		return "topic", didYouMean("help " + page)
	}
	if command := cmdline.SuggestCommand(word, all); command != "" {
		return "command", didYouMean(command)
	}
	return "", ""
}

// completeHelpSubjects completes the commands and topics, or the subcommands of a command already typed.
func completeHelpSubjects(call *cmdline.Call) []cmdline.Candidate {
	all := App().Commands
	if len(call.Args) > 0 {
		if cmd := cmdline.Find(all, call.Args[0]); cmd != nil && len(call.Args) == 1 {
			return cmdline.CommandCandidates(cmd.Subcommands)
		}
		return nil
	}
	out := cmdline.CommandCandidates(all)
	for _, name := range manual.Topics {
		page, _ := manual.Page(name)
		out = append(out, cmdline.Candidate{Word: name, Description: manual.Title(page)})
	}
	return out
}
