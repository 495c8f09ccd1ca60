package cmdline

import (
	"slices"
	"strings"
)

// flagsFirst moves the flags in words before the arguments of their command, because urfave/cli
// needs them there. This allows `peer services register web --port 80`.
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
				return next.flagsBeforeName(words, i+1), nil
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

// flagsBeforeName is flagsFirst for a command that runs a child process. Its flags begin at
// words[start]. Flags after NAME are moved only if `--` follows them, as in
// `peer lock NAME --wait 5s -- COMMAND`. Otherwise they could be meant for the child.
func (cmd *Command) flagsBeforeName(words []string, start int) []string {
	name := cmd.skipFlags(words, start)
	if name >= len(words) {
		return words
	}
	if words[name] == "--" {
		// The parser consumes this `--`, but the command needs one to find the child's command line.
		return slices.Insert(slices.Clone(words), name, "--")
	}
	rest := words[name+1:]
	separator := slices.Index(rest, "--")
	if separator < 0 || asksForHelp(rest[:separator]) {
		return words
	}
	end := cmd.skipFlags(rest[:separator], 0)
	if end > separator {
		return slices.Concat(words[:name], rest[:separator]) // the parser reports the missing value
	}
	return slices.Concat(words[:name], rest[:end], words[name:name+1], rest[end:])
}

// skipFlags returns the index of the first word after the flags that begin at words[i]. The result
// exceeds len(words) if the last flag lacks its value.
func (cmd *Command) skipFlags(words []string, i int) int {
	for i < len(words) && len(words[i]) > 1 && words[i][0] == '-' && words[i] != "--" {
		if cmd.takesValue(words[i]) {
			i++
		}
		i++
	}
	return i
}

func asksForHelp(words []string) bool {
	return slices.Contains(words, "--help") || slices.Contains(words, "-h")
}
