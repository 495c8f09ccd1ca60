package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/guard"
	"github.com/peerhq/peer/internal/spell"
	"github.com/urfave/cli/v2"
)

// program has the input, output and environment of the process.
type program struct {
	stdin          io.Reader
	stdout, stderr io.Writer
	environ        []string

	// unread is the error of reading the configuration file for the agent's address. It
	// is printed only if no agent answers.
	unread error
	// piped has the credentials for an agent, if they come from a pipe, which can be read once.
	piped []api.Option
	// finding is held while a client is made. It guards unread and piped.
	finding sync.Mutex
}

// env returns an environment variable. An empty one counts as unset.
func (p *program) env(key string) string {
	for _, kv := range slices.Backward(p.environ) {
		if k, v, ok := strings.Cut(kv, "="); ok && k == key {
			return v
		}
	}
	return ""
}

// verb declares one command of the command line.
type verb struct {
	name      string
	form      string // what follows the name, as a person would type it
	short     string // one line of `peer help`
	long      string // the paragraphs of its own help
	examples  string // one per line, each after an optional comment line
	exits     []int  // the exit codes besides 0, 1 and 64
	ends      string // instead of the line about COMMAND's own exit code
	group     string // heading in `peer help`; hidden when empty
	flags     []cli.Flag
	formats   []string // additional formats of -o
	min, max  int      // number of arguments; max < 0: no limit
	command   bool     // it runs the COMMAND after `--`
	diagnoses bool     // it changes nothing, and reports the mistakes in --config itself
	run       func(inv *invocation) error
	verbs     []*verb // instead of run, or in addition to it
	parent    string
}

func (v *verb) path() string { return strings.TrimSpace("peer " + v.parent + v.name) }

// invocation is one call of one verb.
type invocation struct {
	*program
	context.Context
	verb *verb
	cli  *cli.Context
	args []string

	ahead *guard.Ahead // starts COMMAND's guard in advance
}

func (inv *invocation) flag(name string) string    { return inv.cli.String(name) }
func (inv *invocation) flags(name string) []string { return inv.cli.StringSlice(name) }
func (inv *invocation) has(name string) bool       { return inv.cli.IsSet(name) }
func (inv *invocation) usage(format string, a ...any) error {
	return &usageError{verb: inv.verb, text: fmt.Sprintf(format, a...)}
}

// note prints a message to stderr.
func (inv *invocation) note(format string, a ...any) {
	fmt.Fprintf(inv.stderr, "%s: %s\n", inv.verb.path(), clean(fmt.Sprintf(format, a...)))
}

// verbs returns all commands, in the order of `peer help`.
func verbs() []*verb {
	all := []*verb{
		agentVerb(), reloadVerb(), logLevelVerb(), logsVerb(), devVerb(),
		statusVerb(), doctorVerb(), debugVerb(), topVerb(), membersVerb(), nextVerb(), servicesVerb(), watchVerb(), eventsVerb(), eventVerb(), rttVerb(), healthVerb(),
		tagsVerb(), drainVerb(), undrainVerb(), joinVerb(), leaveVerb(), forgetVerb(),
		lockVerb(), electVerb(), locksVerb(), unlockVerb(),
		configVerb(), keygenVerb(), keyringVerb(), completionVerb(), manVerb(), versionVerb(), helpVerb(),
	}
	for _, v := range all {
		for _, sub := range v.verbs {
			sub.parent = v.name + " "
		}
	}
	return all
}

func findVerb(all []*verb, name string) *verb {
	for _, v := range all {
		if v.name == name {
			return v
		}
	}
	return nil
}

// The library has these as global variables; app defines its own help and version flags.
func init() { cli.HelpFlag, cli.VersionFlag = nil, nil }

// app returns the parser. The library only separates flags and arguments; help, errors,
// environment variables and exit codes are implemented here.
func (p *program) app(all []*verb) *cli.App {
	app := &cli.App{
		Name:                      "peer",
		HideHelp:                  true,
		HideVersion:               true,
		DisableSliceFlagSeparator: true,
		Reader:                    p.stdin,
		Writer:                    p.stdout,
		ErrWriter:                 p.stderr,
		ExitErrHandler:            func(*cli.Context, error) {}, // the default calls os.Exit
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "help", Aliases: []string{"h"}},
			&cli.BoolFlag{Name: "version"},
		},
		OnUsageError: func(_ *cli.Context, err error, _ bool) error {
			return &usageError{text: parseError(err, nil, all)}
		},
		Action: func(c *cli.Context) error {
			inv := &invocation{program: p, Context: c.Context, cli: c, args: c.Args().Slice()}
			switch {
			case c.Bool("help"):
				return overview(p.stdout)
			case c.Bool("version"):
				return findVerb(all, "version").run(inv)
			case len(inv.args) == 0:
				return &usageError{text: "no verb"}
			}
			return unknownVerb("", inv.args[0], all)
		},
	}
	for _, v := range all {
		app.Commands = append(app.Commands, p.command(v))
	}
	return app
}

func (p *program) command(v *verb) *cli.Command {
	cmd := &cli.Command{
		Name:     v.name,
		Usage:    v.short,
		HideHelp: true,
		Flags:    append(slices.Clone(v.flags), &cli.BoolFlag{Name: "help", Aliases: []string{"h"}}),
		OnUsageError: func(_ *cli.Context, err error, _ bool) error {
			return &usageError{verb: v, text: parseError(err, v, nil)}
		},
		Action: func(c *cli.Context) error { return p.invoke(v, c) },
	}
	for _, sub := range v.verbs {
		cmd.Subcommands = append(cmd.Subcommands, p.command(sub))
	}
	return cmd
}

// invoke checks the number and order of the arguments, and runs the verb.
func (p *program) invoke(v *verb, c *cli.Context) error {
	inv := &invocation{program: p, Context: c.Context, verb: v, cli: c, args: c.Args().Slice(), ahead: new(guard.Ahead)}
	if c.Bool("help") || v.command && inv.lateHelp() {
		return v.manual(p.stdout)
	}
	for _, above := range c.Lineage()[1:] {
		if set := above.LocalFlagNames(); len(set) > 0 {
			return inv.usage("flag %s is before %s; flags come after it", dashed(set[0]), v.name)
		}
	}
	if v.verbs != nil && v.run == nil {
		if len(inv.args) == 0 {
			var names []string
			for _, sub := range v.verbs {
				names = append(names, sub.name)
			}
			return inv.usage("say what to do: %s", strings.Join(names, ", "))
		}
		return unknownVerb(v.name+" ", inv.args[0], v.verbs)
	}
	if err := inv.checkText(); err != nil {
		return err
	}
	if !v.command {
		if err := inv.countArgs(); err != nil {
			return err
		}
		return v.run(inv)
	}
	for _, a := range inv.args {
		if a == "--" {
			break
		}
		if len(a) > 1 && a[0] == '-' {
			return inv.usage("flag %s is after an argument; flags come first", a)
		}
	}
	return v.run(inv)
}

// checkText returns an error for an argument or a flag that is not UTF-8 text: JSON would
// silently change it. Paths, and COMMAND, can be anything. A flag that chooses the agent must
// not be empty.
func (inv *invocation) checkText() error {
	for i, a := range inv.args {
		if inv.verb.command && a == "--" {
			break
		}
		if !utf8.ValidString(a) && !isPath(inv.verb.argument(i)) {
			return inv.usage("argument %q is not UTF-8 text", a)
		}
	}
	for _, f := range inv.verb.flags {
		name := f.Names()[0]
		if (name == "addr" || name == "config") && inv.has(name) && inv.flag(name) == "" {
			return inv.usage("%s is empty", dashed(name)) // an unset variable must not mean this host
		}
		for _, s := range append(inv.flags(name), inv.flag(name)) {
			if d, ok := f.(cli.DocGenerationFlag); !utf8.ValidString(s) && !(ok && isPath(d.GetUsage())) {
				return inv.usage("%s %q is not UTF-8 text", dashed(name), s)
			}
		}
	}
	return nil
}

// isPath reports whether an argument with that name, or a flag with that usage, is a path.
func isPath(s string) bool {
	return strings.Contains(s, "FILE") || strings.Contains(s, "DIR") || strings.Contains(s, "PATH")
}

func (inv *invocation) countArgs() error {
	switch v := inv.verb; {
	case len(inv.args) < v.min:
		return inv.usage("%s is missing", v.argument(len(inv.args)))
	case v.max >= 0 && len(inv.args) > v.max:
		return inv.usage("unexpected argument %q", inv.args[v.max])
	case len(inv.args) > 0 && inv.args[0] == "": // probably an unset variable in a script
		return inv.usage("%s is empty", v.argument(0))
	}
	return nil
}

// argument returns the name of v's argument number i, from 0, in its form.
func (v *verb) argument(i int) string {
	depth, flag := 0, false
	for word := range strings.FieldsSeq(v.form) {
		if arg := strings.Trim(word, "[]"); depth == 0 && arg[0] != '-' && !flag {
			if i == 0 {
				return strings.TrimSuffix(arg, "...")
			}
			i--
		}
		flag = depth == 0 && v.takesValue(word)
		depth += strings.Count(word, "[") - strings.Count(word, "]")
	}
	return "an argument"
}

// lateHelp reports whether --help follows an argument.
func (inv *invocation) lateHelp() bool {
	for _, a := range inv.args {
		if a == "--" {
			return false
		}
		if a == "--help" || a == "-h" {
			return true
		}
	}
	return false
}

func namesOf(all []*verb) []string {
	var names []string
	for _, v := range all {
		names = append(names, v.name)
	}
	return names
}

func unknownVerb(parent, name string, all []*verb) error {
	text := fmt.Sprintf("unknown verb %q", parent+name)
	if s := spell.Nearest(name, namesOf(all)); s != "" {
		text += fmt.Sprintf("; did you mean %q?", "peer "+parent+s)
	}
	return &usageError{text: text}
}

// parseError rewrites an error message of the parser.
func parseError(err error, v *verb, all []*verb) string {
	text := err.Error()
	if name, ok := strings.CutPrefix(text, "flag provided but not defined: -"); ok {
		name = strings.TrimLeft(name, "-")
		if v == nil {
			return fmt.Sprintf("flag %s is before the verb; flags come after it: peer VERB %[1]s …", dashed(name))
		}
		s := fmt.Sprintf("unknown flag %s", dashed(name))
		if near := spell.Nearest(name, flagNames(v)); near != "" {
			s += fmt.Sprintf("; did you mean %s?", dashed(near))
		}
		return s
	}
	if name, ok := strings.CutPrefix(text, "flag needs an argument: -"); ok {
		return fmt.Sprintf("flag %s needs a value", dashed(strings.TrimLeft(name, "-")))
	}
	if names, ok := strings.CutPrefix(text, "Cannot use two forms of the same flag: "); ok {
		a, b, _ := strings.Cut(names, " ")
		return fmt.Sprintf("%s and %s are the same flag; give one of them", dashed(a), dashed(b))
	}
	// invalid value "x" for flag -wait: parse error
	if head, tail, ok := strings.Cut(text, " for flag -"); ok {
		name, why, _ := strings.Cut(tail, ": ")
		if v != nil {
			why = wantOf(v, name, why)
		}
		return fmt.Sprintf("%s for %s: %s", head, dashed(name), why)
	}
	return strings.Replace(text, " for -", " for --", 1)
}

func wantOf(v *verb, name, why string) string {
	for _, f := range v.flags {
		if !slices.Contains(f.Names(), name) {
			continue
		}
		switch f.(type) {
		case *cli.DurationFlag:
			return "want a duration such as 500ms, 10s or 2m"
		case *cli.IntFlag, *cli.Uint64Flag:
			return "want a whole number"
		}
	}
	return why
}

func dashed(name string) string {
	if len(name) == 1 {
		return "-" + name
	}
	return "--" + name
}

func flagNames(v *verb) []string {
	names := []string{"help"}
	for _, f := range v.flags {
		names = append(names, f.Names()...)
	}
	return names
}
