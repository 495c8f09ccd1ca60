package cmdline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/urfave/cli/v2"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/internal/spell"
)

// The library has these as global variables; Run defines its own help and version flags.
func init() {
	cli.HelpFlag = nil
	cli.VersionFlag = nil
}

// Run runs the command that words name. If they are wrong, the error is a *UsageError. The library
// only separates flags and arguments; help, errors and exit codes are implemented here.
func (a *App) Run(ctx context.Context, p Process, words []string) error {
	if n := len(words); n > 0 && words[n-1] == completionWord {
		a.complete(ctx, p, words[:n-1]) // and run nothing, whatever the other words are
		return nil
	}
	app := &cli.App{
		Name:                      "peer",
		HideHelp:                  true,
		HideVersion:               true,
		DisableSliceFlagSeparator: true,
		Reader:                    p.Stdin,
		Writer:                    p.Stdout,
		ErrWriter:                 p.Stderr,
		ExitErrHandler:            func(*cli.Context, error) {}, // the default calls os.Exit
		Flags:                     []cli.Flag{helpFlag.parser(), &cli.BoolFlag{Name: "version"}},
		OnUsageError: func(_ *cli.Context, err error, _ bool) error {
			return &UsageError{text: parseError(err, nil)}
		},
		Action: func(c *cli.Context) error {
			switch {
			case c.Bool("help"):
				_, err := io.WriteString(p.Stdout, a.Overview())
				return err
			case c.Bool("version"):
				return a.Version.Run(p.call(a.Version, c))
			case c.NArg() == 0:
				return &UsageError{text: "no command"}
			}
			return Unknown("", c.Args().First(), a.Commands)
		},
	}
	words, leaf := flagsFirst(a.Commands, words)
	for _, v := range a.Commands {
		app.Commands = append(app.Commands, v.parser(p, leaf, words))
	}
	return app.RunContext(ctx, append([]string{"peer"}, words...))
}

var helpFlag = Flag{Name: "help", Alias: "h", Kind: Switch}

func (f Flag) parser() cli.Flag {
	aliases := f.names()[1:]
	switch f.Kind {
	case List:
		return &cli.StringSliceFlag{Name: f.Name, Aliases: aliases}
	case Switch:
		return &cli.BoolFlag{Name: f.Name, Aliases: aliases}
	case Duration:
		return &cli.DurationFlag{Name: f.Name, Aliases: aliases, Value: cmp.Or(f.Default, any(time.Duration(0))).(time.Duration)}
	case Int:
		return &cli.IntFlag{Name: f.Name, Aliases: aliases, Value: cmp.Or(f.Default, any(0)).(int)}
	}
	return &cli.StringFlag{Name: f.Name, Aliases: aliases, Value: cmp.Or(f.Default, any("")).(string)}
}

// parser returns the library's form of v. words are the command line from the name of v on.
func (v *Command) parser(p Process, leaf *Command, words []string) *cli.Command {
	words = words[min(1, len(words)):]
	cmd := &cli.Command{
		Name:     v.Name,
		HideHelp: true,
		Flags:    []cli.Flag{helpFlag.parser()},
		OnUsageError: func(_ *cli.Context, err error, _ bool) error {
			return &UsageError{v, parseError(err, v)}
		},
		Action: func(c *cli.Context) error {
			err := v.invoke(p.call(v, c), words)
			if wrong, ok := errors.AsType[exit.UsageError](err); ok {
				return &UsageError{v, wrong.Error()}
			}
			return err
		},
	}
	for _, f := range v.Flags {
		cmd.Flags = append(cmd.Flags, f.parser())
	}
	for _, sub := range v.Commands {
		if v != leaf {
			cmd.Subcommands = append(cmd.Subcommands, sub.parser(p, leaf, words))
		}
	}
	return cmd
}

// invoke checks c against the declaration of v, and runs it. words follow the name of v.
func (v *Command) invoke(c *Call, words []string) error {
	own := c.Args // without COMMAND
	if i := slices.Index(own, "--"); v.RunsCommand && i >= 0 {
		own = own[:i]
	}
	if c.Bool("help") || v.RunsCommand && (slices.Contains(own, "--help") || slices.Contains(own, "-h")) {
		_, err := io.WriteString(c.Stdout, v.Help())
		return err
	}
	for _, above := range c.flags.Lineage()[1:] {
		if set := above.LocalFlagNames(); len(set) > 0 {
			return exit.Usagef("flag %s is before %s; flags come after it", dashed(set[0]), v.Name)
		}
	}
	switch {
	case v.Run == nil && len(own) == 0:
		return exit.Usagef("say what to do: %s", strings.Join(Names(v.Commands), ", "))
	case v.Run == nil:
		return Unknown(v.Name+" ", own[0], v.Commands)
	}
	if err := cmp.Or(v.checkFlags(c), v.checkArgs(own)); err != nil {
		return err
	}
	for _, name := range v.overridden(words) {
		c.Note("warning: %s is given more than once; only the last one counts", dashed(name))
	}
	return v.Run(c)
}

// overridden returns the names of the flags that have one value, and are repeated among the
// flags with which words begin.
func (v *Command) overridden(words []string) (names []string) {
	seen := map[string]int{}
	for i := 0; i < len(words) && strings.HasPrefix(words[i], "-"); i++ {
		word, _, hasValue := strings.Cut(words[i], "=")
		f := v.Flag(word)
		if f == nil { // such as `--`
			break
		}
		if f.Kind != Switch && !hasValue {
			i++
		}
		seen[f.Name]++
		if f.Kind != List && seen[f.Name] == 2 {
			names = append(names, f.Name)
		}
	}
	return names
}

func (v *Command) checkFlags(c *Call) error {
	for _, f := range v.Flags {
		if f.NotEmpty && c.Has(f.Name) && c.Flag(f.Name) == "" {
			return exit.Usagef("%s is empty", dashed(f.Name))
		}
		for _, s := range append(c.List(f.Name), c.Flag(f.Name)) {
			if f.Kind != Path && !utf8.ValidString(s) {
				return exit.Usagef("%s %q is not UTF-8 text", dashed(f.Name), s)
			}
		}
	}
	return nil
}

func (v *Command) checkArgs(args []string) error {
	for i, s := range args {
		switch a, ok := v.arg(i); {
		case a.Kind != Path && !utf8.ValidString(s):
			return exit.Usagef("argument %q is not UTF-8 text", s)
		case v.RunsCommand && len(s) > 1 && s[0] == '-':
			return exit.Usagef("flag %s is after an argument; flags come first", s)
		case v.RunsCommand:
		case !ok:
			return exit.Usagef("unexpected argument %q", s)
		case i == 0 && s == "": // probably an unset variable in a script
			return exit.Usagef("%s is empty", cmp.Or(a.Name, "an argument"))
		}
	}
	if n := len(args); !v.RunsCommand && n < len(v.Args) && !v.Args[n].Optional {
		return exit.Usagef("%s is missing", v.Args[n].Name)
	}
	return nil
}

// A UsageError is an error in the command line.
type UsageError struct {
	command *Command // nil if the command itself is wrong
	text    string
}

func (e *UsageError) Error() string { return e.text }

// Print prints e, the usage, and where to read more.
func (e *UsageError) Print(w io.Writer) {
	if e.command == nil {
		fmt.Fprintf(w, "peer: %s\nusage: peer COMMAND [FLAGS] [ARGUMENTS]\n`peer help` lists the commands.\n", output.Clean(e.text))
		return
	}
	path := e.command.Path()
	fmt.Fprintf(w, "%s: %s\nusage: %s %s\n`peer help %s` tells more.\n",
		path, output.Clean(e.text), path, e.command.Form, e.command.parent+e.command.Name)
}

// Unknown returns the error for a name that none of all has. parent precedes it.
func Unknown(parent, name string, all []*Command) error {
	text := fmt.Sprintf("unknown command %q", parent+name)
	if s := suggestion(name, all); s != "" {
		text += fmt.Sprintf("; did you mean %q?", "peer "+parent+s)
	}
	return &UsageError{text: text}
}

// suggestion returns the command that was probably meant by name, or "". People run what is
// suggested, so it is none that stops something.
func suggestion(name string, all []*Command) string {
	for _, v := range all {
		if slices.Contains(v.SuggestFor, name) {
			return v.Name
		}
	}
	near := spell.Nearest(name, Names(all))
	if v := Find(all, near); v == nil || v.Stops {
		return ""
	}
	return near
}

// parseError rewrites an error message of the parser.
func parseError(err error, v *Command) string {
	text := err.Error()
	if name, ok := strings.CutPrefix(text, "flag provided but not defined: -"); ok {
		name = strings.TrimLeft(name, "-")
		if v == nil {
			return fmt.Sprintf("flag %s is before the command; flags come after it: peer COMMAND %[1]s …", dashed(name))
		}
		s := fmt.Sprintf("unknown flag %s", dashed(name))
		if near := spell.Nearest(name, v.flagNames()); near != "" {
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
		if v != nil && v.Flag(name) != nil {
			why = cmp.Or(wants[v.Flag(name).Kind], why)
		}
		return fmt.Sprintf("%s for %s: %s", head, dashed(name), why)
	}
	return strings.Replace(text, " for -", " for --", 1)
}

var wants = map[Kind]string{Duration: "want a duration such as 500ms, 10s or 2m", Int: "want a whole number"}

func dashed(name string) string {
	if len(name) == 1 {
		return "-" + name
	}
	return "--" + name
}

func (v *Command) flagNames() []string {
	names := []string{"help"}
	for _, f := range v.Flags {
		names = append(names, f.names()...)
	}
	return names
}
