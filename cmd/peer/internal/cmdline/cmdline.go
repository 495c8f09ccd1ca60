// Package cmdline parses a command line, and generates help, man pages and shell completions, all
// from the same declarations of commands, flags and arguments.
package cmdline

import (
	"cmp"
	"context"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/peerhq/peer/cmd/peer/internal/environ"
	"github.com/peerhq/peer/cmd/peer/internal/output"
)

// An App is the set of commands of the program.
type App struct {
	Commands []*Command
	Overview func() string // returns the text that --help prints
	Version  *Command      // the command that --version runs
	// Hint returns advice for a word that is not a command, or "". It may be nil.
	Hint func(word string) string
}

// A Command declares one command.
type Command struct {
	Name          string
	Synopsis      string // the usage line after the name, such as "[--wait DURATION] NAME"
	ShortSynopsis string // a shorter Synopsis for lists of commands; default: the names of Args
	Summary       string // the one-line summary for lists of commands
	Description   string // the description in the command's help
	Examples      string // one per line, each after an optional comment line
	ExitCodes     []int  // the exit codes besides 0, 1 and 64
	ChildExitHelp string // overrides the help's line about the child's exit code
	Page          string // the page of the manual that has the rest; a subcommand has its parent's by default
	Flags         []Flag
	Args          []Arg
	// AbsentFlags has advice, by name, for flags that users expect but the command lacks.
	AbsentFlags map[string]string
	// Disruptive marks a command that stops an agent, running work or a service's traffic.
	// Such a command is never suggested for a typo.
	Disruptive bool
	// HandlesSecrets marks a command, with its subcommands, that deals with passwords or keys. Its errors
	// never repeat a stray argument, which may be one.
	HandlesSecrets bool
	// RunsChild marks a command that runs a child process, given by the user after `--` and called
	// COMMAND in the help. Run then gets all arguments, including `--`, and must validate how many
	// there are.
	RunsChild   bool
	Run         func(*Call) error
	Subcommands []*Command // if there are any, Run may be nil

	parentPrefix string // the parent command's name and a space, or ""
}

// LinkParents records in each subcommand the name of its parent, and whether that handles secrets.
// It returns the given commands.
func LinkParents(all ...*Command) []*Command {
	for _, cmd := range all {
		for _, sub := range cmd.Subcommands {
			sub.parentPrefix = cmd.Name + " "
			sub.HandlesSecrets = sub.HandlesSecrets || cmd.HandlesSecrets
			sub.Page = cmp.Or(sub.Page, cmd.Page)
		}
	}
	return all
}

// FullName returns the full name of the command, such as "peer services register".
func (cmd *Command) FullName() string { return "peer " + cmd.parentPrefix + cmd.Name }

// A Kind is the type of the value of a flag or an argument.
type Kind int

// The kinds of values. An Arg is always Text or Path.
const (
	Text   Kind = iota // must be UTF-8, because JSON would silently change other bytes
	Path               // may contain any bytes
	List               // a Text that may be given several times
	Switch             // a boolean flag without a value
	Duration
	Int
)

// A Flag declares one flag.
type Flag struct {
	Name, Alias string
	Kind        Kind
	Usage       string // a word in backquotes is the value's placeholder, as in package flag
	EnvVar      string // the equivalent environment variable; only shown in help, not read here
	Default     any    // a string, time.Duration or int, depending on Kind
	Keyed       bool   // a List of KEY=VALUE, in which a later value replaces an earlier one
	NotEmpty    bool   // rejects an empty value, as from an unset shell variable
	Complete    Completer
}

func (f Flag) names() []string {
	if f.Alias == "" {
		return []string{f.Name}
	}
	return []string{f.Name, f.Alias}
}

// An Arg declares one argument.
type Arg struct {
	Name     string // if empty, lists of commands omit the argument
	Kind     Kind
	Optional bool
	Repeats  bool // allowed only for the last argument
	Keyed    bool // repeats as KEY=VALUE, and a later value replaces an earlier one
	Complete Completer
}

// LookupFlag returns the command's flag with that name or alias, with or without dashes, or nil.
func (cmd *Command) LookupFlag(word string) *Flag {
	for i, f := range cmd.Flags {
		if slices.Contains(f.names(), strings.TrimLeft(word, "-")) {
			return &cmd.Flags[i]
		}
	}
	return nil
}

// takesValue reports whether word is a flag of the command that takes the next word as its value.
func (cmd *Command) takesValue(word string) bool {
	f := cmd.LookupFlag(word)
	return f != nil && f.Kind != Switch
}

// arg returns the declaration of the argument at index i, and whether there is one.
func (cmd *Command) arg(i int) (Arg, bool) {
	n := len(cmd.Args)
	lastRepeats := n > 0 && cmd.Args[n-1].Repeats
	if i < n || lastRepeats {
		return cmd.Args[min(i, n-1)], true
	}
	return Arg{}, false
}

// Find returns the command with that name, or nil.
func Find(all []*Command, name string) *Command {
	for _, cmd := range all {
		if cmd.Name == name {
			return cmd
		}
	}
	return nil
}

// Names returns the names of the given commands.
func Names(all []*Command) []string {
	var names []string
	for _, cmd := range all {
		names = append(names, cmd.Name)
	}
	return names
}

// A Process is the input, output and environment of the program.
type Process struct {
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	Environ        environ.List
}

// A Call is one parsed invocation of a command. A flag that the command does not declare reads as
// unset.
type Call struct {
	context.Context
	*output.Printer
	Stdin   io.Reader
	Environ environ.List
	Args    []string

	flags *cli.Context
}

func (p Process) newCall(cmd *Command, c *cli.Context) *Call {
	out := &output.Printer{Stdout: p.Stdout, Stderr: p.Stderr, Name: cmd.parentPrefix + cmd.Name}
	out.NoColour = p.Environ.Get("NO_COLOR") != "" || p.Environ.Get("TERM") == "dumb"
	return &Call{Context: c.Context, Printer: out, Stdin: p.Stdin, Environ: p.Environ, Args: c.Args().Slice(), flags: c}
}

// IsSet reports whether the flag was given.
func (c *Call) IsSet(name string) bool { return c.flags.IsSet(name) }

// Flag returns the value of a Text or Path flag.
func (c *Call) Flag(name string) string { return c.flags.String(name) }

// List returns the values of a List flag.
func (c *Call) List(name string) []string { return c.flags.StringSlice(name) }

// Bool returns the value of a Switch flag.
func (c *Call) Bool(name string) bool { return c.flags.Bool(name) }

// Duration returns the value of a Duration flag.
func (c *Call) Duration(name string) time.Duration { return c.flags.Duration(name) }

// Int returns the value of an Int flag.
func (c *Call) Int(name string) int { return c.flags.Int(name) }
