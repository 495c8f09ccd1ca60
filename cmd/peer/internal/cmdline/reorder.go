package cmdline

import (
	"slices"
	"strings"
)

// flagsFirst moves the flags in words before the arguments of their command, because urfave/cli
// needs them there. This allows `peer services register web --port 80`. Nothing is moved for a
// command that runs a child process (`peer lock NAME -- COMMAND`). There a flag after NAME could be
// meant for peer or for the child, so checkArgs rejects it.
//
// leaf, if not nil, is the command whose subcommands must be hidden from the parser, because an
// argument may have the name of a subcommand: `peer services -- register`.
func flagsFirst(all []*Command, words []string) (out []string, leaf *Command) {
	var cmd *Command
	subcommands := all
	var head, flags, args []string
	for i := 0; i < len(words); i++ {
		w := words[i]
		next := Find(subcommands, w)
		switch {
		case next != nil && len(args) == 0: // a command or a subcommand
			if next.RunsChild {
				return next.doubleSeparator(words, i+1), nil
			}
			head = append(append(head, flags...), w)
			cmd = next
			subcommands = next.Subcommands
			flags = nil
		case cmd == nil:
			return words, nil // the parser reports the error
		case w == "--":
			args = append(args, words[i+1:]...)
			i = len(words)
		case len(w) > 1 && w[0] == '-':
			flags = append(flags, w)
			if cmd.takesValue(w) {
				i++
				if i == len(words) {
					return append(head, flags...), nil // the parser reports the missing value
				}
				flags = append(flags, words[i])
			}
		default:
			args = append(args, w)
		}
	}
	out = append(head, flags...)
	if len(args) > 0 && strings.HasPrefix(args[0], "-") {
		out = append(out, "--") // an argument that looks like a flag
	}
	if len(args) > 0 && len(args) <= len(cmd.Args) {
		leaf = cmd
	}
	return append(out, args...), leaf
}

// doubleSeparator doubles a `--` that directly follows the command's flags, which begin at words[i].
// The parser consumes one `--`, but a command that runs a child process needs the separator to find
// the child's command line.
func (cmd *Command) doubleSeparator(words []string, i int) []string {
	for i < len(words) && len(words[i]) > 1 && words[i][0] == '-' && words[i] != "--" {
		if cmd.takesValue(words[i]) {
			i++
		}
		i++
	}
	if i < len(words) && words[i] == "--" {
		return slices.Insert(slices.Clone(words), i, "--")
	}
	return words
}
