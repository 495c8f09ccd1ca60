// Package cmdline parses a command line, and makes help, man pages and completions, all from
// the same declarations of commands, flags and arguments.
package cmdline

import (
	"context"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/peerhq/peer/cmd/peer/internal/environ"
	"github.com/peerhq/peer/cmd/peer/internal/output"
)

// An App is all commands of the program.
type App struct {
	Commands []*Command
	Overview func() string // what --help prints
	Version  *Command      // what --version runs
}

// A Command declares one command.
type Command struct {
	Name     string
	Form     string // what follows the name, as a person would type it
	Brief    string // Form in a list of commands; default: the names of Args
	Short    string // one line in that list
	Long     string // the paragraphs of its own help
	Examples string // one per line, each after an optional comment line
	Exits    []int  // the exit codes besides 0, 1 and 64
	Ends     string // instead of the line about COMMAND's own exit code
	Group    string // its heading in the overview
	Flags    []Flag
	Args     []Arg
	// Stops means that it ends an agent, work, or a service's traffic. It is never suggested.
	Stops bool
	// SuggestFor are other words that people try for it.
	SuggestFor []string
	// RunsCommand means that it runs the COMMAND after `--`. Then Run gets all arguments, also
	// `--`, and counts them itself.
	RunsCommand bool
	Run         func(*Call) error
	Commands    []*Command // instead of Run, or in addition to it

	parent string
}

// Link tells subcommands whose they are, and returns all.
func Link(all ...*Command) []*Command {
	for _, cmd := range all {
		for _, sub := range cmd.Commands {
			sub.parent = cmd.Name + " "
		}
	}
	return all
}

// Path returns the words that call v, such as "peer services register".
func (cmd *Command) Path() string { return "peer " + cmd.parent + cmd.Name }

// A Kind is the type of a value.
type Kind int

// The kinds. An Arg is Text or Path.
const (
	Text   Kind = iota // UTF-8, because JSON would silently change anything else
	Path               // any bytes
	List               // a Text that may be given several times
	Switch             // no value
	Duration
	Int
)

// A Flag declares one flag.
type Flag struct {
	Name, Alias string
	Kind        Kind
	Usage       string // a word in backquotes stands for the value, as in package flag
	Variable    string // of the environment, for the help; whoever reads the flag reads it too
	Default     any    // a string, time.Duration or int, by Kind
	NotEmpty    bool   // an unset variable in a script must not pass for the default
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
	Name     string // empty: lists of commands do not show it
	Kind     Kind
	Optional bool
	Repeats  bool // only the last one may
	Complete Completer
}

// Flag returns the flag of v with that name or alias, with or without dashes, or nil.
func (cmd *Command) Flag(word string) *Flag {
	for i, f := range cmd.Flags {
		if slices.Contains(f.names(), strings.TrimLeft(word, "-")) {
			return &cmd.Flags[i]
		}
	}
	return nil
}

// takesValue reports whether word is a flag of v whose value is the next word.
func (cmd *Command) takesValue(word string) bool {
	f := cmd.Flag(word)
	return f != nil && f.Kind != Switch
}

// arg returns the declaration of argument number i, from 0, and whether there is one.
func (cmd *Command) arg(i int) (Arg, bool) {
	if n := len(cmd.Args); i < n || n > 0 && cmd.Args[n-1].Repeats {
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

// Names returns the names of all.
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

// A Call is one call of a command. Flags that the command lacks read as unset.
type Call struct {
	context.Context
	*output.Printer
	Stdin   io.Reader
	Environ environ.List
	Args    []string

	flags *cli.Context
}

func (p Process) newCall(cmd *Command, c *cli.Context) *Call {
	out := &output.Printer{Stdout: p.Stdout, Stderr: p.Stderr, Name: cmd.parent + cmd.Name}
	out.NoColour = p.Environ.Get("NO_COLOR") != "" || p.Environ.Get("TERM") == "dumb"
	return &Call{Context: c.Context, Printer: out, Stdin: p.Stdin, Environ: p.Environ, Args: c.Args().Slice(), flags: c}
}

// Has reports whether the flag was given.
func (c *Call) Has(name string) bool { return c.flags.IsSet(name) }

// Flag returns the value of a Text or a Path.
func (c *Call) Flag(name string) string { return c.flags.String(name) }

// List returns the values of a List.
func (c *Call) List(name string) []string { return c.flags.StringSlice(name) }

// Bool returns the value of a Switch.
func (c *Call) Bool(name string) bool { return c.flags.Bool(name) }

// Duration returns the value of a Duration.
func (c *Call) Duration(name string) time.Duration { return c.flags.Duration(name) }

// Int returns the value of an Int.
func (c *Call) Int(name string) int { return c.flags.Int(name) }
