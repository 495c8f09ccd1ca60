package cmdline

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/peerhq/peer/cmd/peer/internal/output"
)

// completionFlag is appended to a command line by the shell's completion script. The program then
// prints the completions of the preceding word instead of running a command.
const completionFlag = "--generate-bash-completion"

// A Candidate is a possible completion, with a description.
type Candidate struct{ Word, Description string }

// A Completer returns the candidates for the value of a flag or an argument. The Call contains the
// preceding arguments, but no flags.
type Completer func(*Call) []Candidate

// FixedCompleter returns a Completer for fixed words.
func FixedCompleter(all ...string) Completer {
	return func(*Call) (out []Candidate) {
		for _, w := range all {
			out = append(out, Candidate{Word: w})
		}
		return out
	}
}

// CommandCandidates returns a completion candidate for each of the given commands.
func CommandCandidates(all []*Command) (out []Candidate) {
	for _, cmd := range all {
		out = append(out, Candidate{cmd.Name, cmd.Summary})
	}
	return out
}

// complete prints the possible completions of the last element of words. That element may be an
// empty string. Each line is a word, followed by a tab and its description. It runs no command.
func (a *App) complete(ctx context.Context, p Process, words []string) {
	if slices.Contains(words, "--") {
		return
	}
	last := ""
	before := words
	if n := len(words); n > 0 {
		last = words[n-1]
		before = words[:n-1]
	}
	cmd := &Command{Subcommands: a.Commands}
	for len(before) > 0 && Find(cmd.Subcommands, before[0]) != nil {
		cmd = Find(cmd.Subcommands, before[0])
		before = before[1:]
	}
	call := p.newCall(cmd, cli.NewContext(new(cli.App), new(flag.FlagSet), nil))
	call.Context = ctx
	for _, c := range cmd.candidates(call, before, last) {
		if !strings.HasPrefix(c.Word, last) {
			continue
		}
		line := output.Cell(c.Word)
		if c.Description != "" {
			line += "\t" + output.Cell(c.Description)
		}
		fmt.Fprintln(p.Stdout, line)
	}
}

// candidates returns the completions for last, the partial word under the cursor. before contains
// the words between the command's name and that word.
func (cmd *Command) candidates(c *Call, before []string, last string) (out []Candidate) {
	run := func(f Completer) []Candidate {
		if f == nil {
			return nil
		}
		return f(c)
	}
	for i := 0; i < len(before); i++ {
		if w := before[i]; len(w) < 2 || w[0] != '-' {
			c.Args = append(c.Args, w)
		} else if cmd.takesValue(w) {
			i++ // skip the flag's value
			if i == len(before) {
				return run(cmd.LookupFlag(w).Complete)
			}
		}
	}
	name, _, hasValue := strings.Cut(last, "=")
	switch {
	case !strings.HasPrefix(last, "-"):
		if len(before) == 0 {
			out = CommandCandidates(cmd.Subcommands)
		}
		a, _ := cmd.arg(len(c.Args))
		return append(out, run(a.Complete)...)
	case cmd.Name == "": // the root has no flags: they come after the command
	case hasValue && cmd.takesValue(name):
		for _, value := range run(cmd.LookupFlag(name).Complete) {
			out = append(out, Candidate{name + "=" + value.Word, value.Description})
		}
	default:
		out = []Candidate{{"--help", "show help for this command"}}
		for _, f := range cmd.Flags {
			_, about := f.describe()
			for _, name := range f.names() {
				out = append(out, Candidate{withDashes(name), about})
			}
		}
	}
	return out
}
