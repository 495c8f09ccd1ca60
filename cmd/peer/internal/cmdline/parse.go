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
	"github.com/peerhq/peer/internal/base/duration"
	"github.com/peerhq/peer/internal/base/secret"
	"github.com/peerhq/peer/internal/base/spell"
)

// Disable the global help and version flags of urfave/cli; Run defines its own.
func init() {
	cli.HelpFlag = nil
	cli.VersionFlag = nil
}

// Run parses words, the command line without the program's name, and runs the command. For an
// invalid command line it returns a *UsageError. urfave/cli only separates flags from arguments;
// help, errors and exit codes are implemented here.
func (a *App) Run(ctx context.Context, p Process, words []string) error {
	if n := len(words); n > 0 && words[n-1] == completionFlag {
		a.complete(ctx, p, words[:n-1]) // a request for completions never runs a command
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
		Flags:                     []cli.Flag{helpFlag.libraryFlag(), &cli.BoolFlag{Name: "version"}},
		OnUsageError: func(_ *cli.Context, err error, _ bool) error {
			return &UsageError{text: parseErrorMessage(err, nil)}
		},
		Action: func(c *cli.Context) error {
			switch {
			case c.Bool("help"):
				_, err := io.WriteString(p.Stdout, a.Overview())
				return err
			case c.Bool("version"):
				return a.Version.Run(p.newCall(a.Version, c))
			case c.NArg() == 0:
				return &UsageError{text: "no command"}
			}
			return a.unknownCommandError(c.Args().First())
		},
	}
	words, leaf := flagsFirst(a.Commands, words)
	for _, cmd := range a.Commands {
		app.Commands = append(app.Commands, cmd.libraryCommand(p, leaf, words))
	}
	return app.RunContext(ctx, append([]string{"peer"}, words...))
}

var helpFlag = Flag{Name: "help", Alias: "h", Kind: Switch}

// libraryFlag converts f to a urfave/cli flag.
func (f Flag) libraryFlag() cli.Flag {
	aliases := f.names()[1:]
	switch f.Kind {
	case List:
		return &cli.StringSliceFlag{Name: f.Name, Aliases: aliases}
	case Switch:
		return &cli.BoolFlag{Name: f.Name, Aliases: aliases}
	case Duration:
		value := durationValue(cmp.Or(f.Default, any(time.Duration(0))).(time.Duration))
		return &cli.GenericFlag{Name: f.Name, Aliases: aliases, Value: &value}
	case Int:
		return &cli.IntFlag{Name: f.Name, Aliases: aliases, Value: cmp.Or(f.Default, any(0)).(int)}
	}
	return &cli.StringFlag{Name: f.Name, Aliases: aliases, Value: cmp.Or(f.Default, any("")).(string)}
}

// A durationValue is the value of a Duration flag.
type durationValue time.Duration

func (v *durationValue) String() string { return time.Duration(*v).String() }

func (v *durationValue) Set(text string) error {
	d, err := duration.Parse(text)
	*v = durationValue(d)
	return err
}

// libraryCommand converts cmd to a urfave/cli command. words is the command line, starting at the
// name of cmd. If cmd is leaf, its subcommands are left out, so that an argument with the name of a
// subcommand is parsed as an argument.
func (cmd *Command) libraryCommand(p Process, leaf *Command, words []string) *cli.Command {
	words = words[min(1, len(words)):]
	out := &cli.Command{
		Name:     cmd.Name,
		HideHelp: true,
		Flags:    []cli.Flag{helpFlag.libraryFlag()},
		OnUsageError: func(_ *cli.Context, err error, _ bool) error {
			return &UsageError{cmd, parseErrorMessage(err, cmd)}
		},
		Action: func(c *cli.Context) error {
			err := cmd.invoke(p.newCall(cmd, c), words)
			if usageErr, ok := errors.AsType[exit.UsageError](err); ok {
				return &UsageError{cmd, usageErr.Error()}
			}
			return err
		},
	}
	for _, f := range cmd.Flags {
		out.Flags = append(out.Flags, f.libraryFlag())
	}
	for _, sub := range cmd.Subcommands {
		if cmd != leaf {
			out.Subcommands = append(out.Subcommands, sub.libraryCommand(p, leaf, words))
		}
	}
	return out
}

// invoke validates c against the declaration of cmd, and runs cmd. words is the command line after
// the name of cmd.
func (cmd *Command) invoke(c *Call, words []string) error {
	ownArgs := c.Args // excludes the child's command line after `--`
	if i := slices.Index(ownArgs, "--"); cmd.RunsChild && i >= 0 {
		ownArgs = ownArgs[:i]
	}
	helpAfterArg := cmd.RunsChild && asksForHelp(ownArgs)
	if c.Bool("help") || helpAfterArg {
		_, err := io.WriteString(c.Stdout, cmd.Help())
		return err
	}
	for _, ancestor := range c.flags.Lineage()[1:] {
		if set := ancestor.LocalFlagNames(); len(set) > 0 {
			return exit.Usagef("flag %s is before %s; flags come after it", withDashes(set[0]), cmd.Name)
		}
	}
	switch {
	case cmd.Run == nil && len(ownArgs) == 0:
		return exit.Usagef("a subcommand is missing; choose one of: %s", strings.Join(Names(cmd.Subcommands), ", "))
	case cmd.Run == nil && cmd.HandlesSecrets && spell.Nearest(ownArgs[0], Names(cmd.Subcommands)) == "":
		return exit.Usagef("unknown subcommand; choose one of: %s", strings.Join(Names(cmd.Subcommands), ", "))
	case cmd.Run == nil:
		return UnknownCommandError(cmd.Name+" ", ownArgs[0], cmd.Subcommands)
	}
	if err := cmp.Or(cmd.checkFlags(c), cmd.checkArgs(ownArgs, len(ownArgs) < len(c.Args))); err != nil {
		return err
	}
	cmd.warnOfReplacedValues(c, words, ownArgs)
	return cmd.Run(c)
}

// warnOfReplacedValues warns of each flag or key on the command line whose value a later one
// replaces. words is the command line after the name of cmd, and args are its arguments.
func (cmd *Command) warnOfReplacedValues(c *Call, words, args []string) {
	const warning = "warning: %s is given more than once; only the last one counts"
	for _, name := range cmd.repeatedFlags(words) {
		c.Note(warning, withDashes(name))
	}
	for _, f := range cmd.Flags {
		if !f.Keyed {
			continue
		}
		for _, key := range repeatedKeys(c.List(f.Name)) {
			c.Note(warning, withDashes(f.Name)+" "+key)
		}
	}
	if last := len(cmd.Args) - 1; last >= 0 && cmd.Args[last].Keyed && last < len(args) {
		for _, key := range repeatedKeys(args[last:]) {
			c.Note(warning, key)
		}
	}
}

// repeatedKeys returns the keys that occur more than once in pairs of the form KEY=VALUE.
func repeatedKeys(pairs []string) (keys []string) {
	seen := map[string]int{}
	for _, pair := range pairs {
		key, _, _ := strings.Cut(pair, "=")
		seen[key]++
		if seen[key] == 2 {
			keys = append(keys, key)
		}
	}
	return keys
}

// repeatedFlags returns the names of the single-valued flags that occur more than once among the
// leading flags of words. A switch that is merely turned on again loses nothing, and does not count.
func (cmd *Command) repeatedFlags(words []string) (names []string) {
	seen := map[string]int{}
	turnedOn := map[string]bool{}
	for i := 0; i < len(words) && strings.HasPrefix(words[i], "-"); i++ {
		word, _, hasValue := strings.Cut(words[i], "=")
		f := cmd.LookupFlag(word)
		if f == nil { // such as `--`
			break
		}
		if f.Kind != Switch && !hasValue {
			i++
		}
		if f.Kind == Switch && !hasValue {
			if turnedOn[f.Name] {
				continue
			}
			turnedOn[f.Name] = true
		}
		seen[f.Name]++
		if f.Kind != List && seen[f.Name] == 2 {
			names = append(names, f.Name)
		}
	}
	return names
}

func (cmd *Command) checkFlags(c *Call) error {
	for _, f := range cmd.Flags {
		if f.NotEmpty && c.IsSet(f.Name) && c.Flag(f.Name) == "" {
			return exit.Usagef("%s is empty", withDashes(f.Name))
		}
		for _, s := range append(c.List(f.Name), c.Flag(f.Name)) {
			if f.Kind != Path && !utf8.ValidString(s) {
				return exit.Usagef("%s %q is not UTF-8 text", withDashes(f.Name), s)
			}
		}
	}
	return nil
}

// checkArgs validates the command's own arguments. separated says whether `--` follows them.
func (cmd *Command) checkArgs(args []string, separated bool) error {
	for i, s := range args {
		switch a, ok := cmd.arg(i); {
		case !ok && cmd.HandlesSecrets:
			return exit.Usagef("unexpected argument, which is not shown because it may be a secret; passwords and keys are read from files")
		case a.Kind != Path && !utf8.ValidString(s):
			return exit.Usagef("argument %q is not UTF-8 text", s)
		case cmd.RunsChild && len(s) > 1 && s[0] == '-':
			name, _, _ := strings.Cut(s, "=")
			ownFlag := i <= len(cmd.Args) && cmd.LookupFlag(name) != nil
			if separated || ownFlag {
				return nil // the command reports the extra argument or the missing `--`
			}
			return exit.Usagef("`--` is missing before COMMAND, so %s was read as a flag of peer", s)
		case cmd.RunsChild:
		case !ok && len(cmd.Subcommands) > 0:
			return exit.Usagef("unexpected argument %q; the commands of `%s` are %s", s, cmd.FullName(), strings.Join(Names(cmd.Subcommands), ", "))
		case !ok:
			return exit.Usagef("unexpected argument %q", s)
		case i == 0 && s == "": // probably an unset variable in a script
			return exit.Usagef("%s is empty", cmp.Or(a.Name, "an argument"))
		}
	}
	if n := len(args); !cmd.RunsChild && n < len(cmd.Args) && !cmd.Args[n].Optional {
		return exit.Usagef("%s is missing", cmd.Args[n].Name)
	}
	return nil
}

// A UsageError is an error in the command line.
type UsageError struct {
	command *Command // nil if the command is missing or unknown
	text    string
}

func (e *UsageError) Error() string { return e.text }

// Print prints e, the usage, and where to read more.
func (e *UsageError) Print(w io.Writer) {
	if e.command == nil {
		fmt.Fprintf(w, "peer: %s\nusage: peer COMMAND [FLAGS] [ARGUMENTS]\n`peer help` lists the commands.\n", output.Sanitize(e.text))
		return
	}
	path := e.command.FullName()
	fmt.Fprintf(w, "%s: %s\nusage: %s %s\nRun `peer help %s` for details.\n",
		path, output.Sanitize(e.text), path, e.command.Synopsis, e.command.parentPrefix+e.command.Name)
}

// unknownCommandError returns the usage error for an unknown top-level command. A hint takes
// precedence over a similar spelling: "stop" is not a typo of "top".
func (a *App) unknownCommandError(name string) error {
	if a.Hint == nil || a.Hint(name) == "" {
		return UnknownCommandError("", name, a.Commands)
	}
	return &UsageError{text: fmt.Sprintf("unknown command %q; %s", name, a.Hint(name))}
}

// UnknownCommandError returns the usage error for a name that is not among the commands in all. parent is the
// name of their parent command and a space, or "".
func UnknownCommandError(parent, name string, all []*Command) error {
	text := fmt.Sprintf("unknown command %q", parent+name)
	if s := SuggestCommand(name, all); s != "" {
		text += fmt.Sprintf("; did you mean %q?", "peer "+parent+s)
	}
	return &UsageError{text: text}
}

// SuggestCommand returns the command that was probably meant by name, or "". Users tend to run a
// suggestion unchecked, so a Disruptive command is never suggested for a typo.
func SuggestCommand(name string, all []*Command) string {
	near := spell.Nearest(name, Names(all))
	if cmd := Find(all, near); cmd == nil || cmd.Disruptive {
		return ""
	}
	return near
}

// parseErrorMessage rewrites an error of urfave/cli as a message for the user. cmd is nil at the top level.
func parseErrorMessage(err error, cmd *Command) string {
	text := err.Error()
	if name, ok := strings.CutPrefix(text, "flag provided but not defined: -"); ok {
		name = strings.TrimLeft(name, "-")
		if cmd == nil {
			return fmt.Sprintf("flag %s is before the command; flags come after it: peer COMMAND %[1]s …", withDashes(name))
		}
		s := fmt.Sprintf("unknown flag %s", withDashes(name))
		if advice := cmd.AbsentFlags[name]; advice != "" {
			return s + "; " + advice
		}
		if name == "json" && cmd.LookupFlag("output") != nil {
			return s + "; did you mean -o json?"
		}
		for _, sub := range cmd.Subcommands {
			if sub.LookupFlag(name) != nil && !sub.Disruptive {
				return fmt.Sprintf("%s; it is a flag of `%s`", s, sub.FullName())
			}
		}
		if near := cmd.suggestFlag(name); near != "" {
			s += fmt.Sprintf("; did you mean %s?", withDashes(near))
			if slices.Contains(secretFileFlags, near) && !strings.Contains(name, "file") {
				s += " " + secret.FileAdvice
			}
		}
		return s
	}
	if name, ok := strings.CutPrefix(text, "flag needs an argument: -"); ok {
		return fmt.Sprintf("flag %s needs a value", withDashes(strings.TrimLeft(name, "-")))
	}
	if names, ok := strings.CutPrefix(text, "Cannot use two forms of the same flag: "); ok {
		a, b, _ := strings.Cut(names, " ")
		return fmt.Sprintf("%s and %s are the same flag; give one of them", withDashes(a), withDashes(b))
	}
	// invalid value "x" for flag -wait: parse error
	if head, tail, ok := strings.Cut(text, " for flag -"); ok {
		name, why, _ := strings.Cut(tail, ": ")
		if cmd != nil && cmd.LookupFlag(name) != nil {
			why = cmp.Or(kindHints[cmd.LookupFlag(name).Kind], why)
		}
		return fmt.Sprintf("%s for %s: %s", head, withDashes(name), why)
	}
	return strings.Replace(text, " for -", " for --", 1)
}

// secretFileFlags name a file with a secret.
var secretFileFlags = []string{"encrypt-file", "token-file", "key-file"}

// flagSynonyms maps flag names that users know from other tools to ours.
var flagSynonyms = map[string]string{
	"seed": "join", "seeds": "join", "peers": "join", "retry-join": "join",
	"node": "name", "config-file": "config", "http-addr": "addr", "redis-url": "redis",
	"format": "output", "timeout": "wait",
}

// suggestFlag returns the flag of cmd that was probably meant by name, or "".
func (cmd *Command) suggestFlag(name string) string {
	if f := cmd.LookupFlag(flagSynonyms[name]); f != nil {
		return f.Name
	}
	return spell.Nearest(name, cmd.flagNames())
}

// kindHints describes the valid values of a Kind, for parse errors.
var kindHints = map[Kind]string{Duration: "want a duration such as 500ms, 10s or 2m", Int: "want a whole number"}

// withDashes returns a flag's name as the user types it: -o or --output.
func withDashes(name string) string {
	if len(name) == 1 {
		return "-" + name
	}
	return "--" + name
}

func (cmd *Command) flagNames() []string {
	names := []string{"help"}
	for _, f := range cmd.Flags {
		names = append(names, f.names()...)
	}
	return names
}
