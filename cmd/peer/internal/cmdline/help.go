package cmdline

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/cpuguy83/go-md2man/v2/md2man"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
)

// Help returns the text of `peer help COMMAND`.
func (cmd *Command) Help() string {
	var text strings.Builder
	usage := wrap("usage: "+cmd.FullName()+" ", "         ", synopsisWords(cmd.Synopsis))
	fmt.Fprintf(&text, "%s: %s\n\n%s\n%s\n", cmd.FullName(), cmd.Summary, usage, strings.TrimSpace(cmd.Description))
	for _, s := range cmd.sections() {
		fmt.Fprintf(&text, "\n%s\n%s", s.heading, s.text)
	}
	return text.String()
}

// Man returns the name and the content of the command's man page.
func (cmd *Command) Man() (name string, page []byte) {
	var text strings.Builder
	fmt.Fprintf(&text, "# SYNOPSIS\n\n%s\n# DESCRIPTION\n\n%s\n\n",
		CodeBlock(cmd.FullName()+" "+cmd.Synopsis), escapeEmphasis(strings.TrimSpace(cmd.Description)))
	for _, s := range cmd.sections() {
		fmt.Fprintf(&text, "# %s\n\n%s\n", strings.ToUpper(s.heading), CodeBlock(s.text))
	}
	name = strings.ReplaceAll(cmd.FullName(), " ", "-")
	return name, ManPage(name, 1, cmd.Summary, text.String())
}

// escapeEmphasis keeps Markdown from reading names such as PEER_* as emphasis. It leaves code
// blocks and code spans as they are.
func escapeEmphasis(text string) string {
	codeOrMark := regexp.MustCompile("(?m)^    .*|`[^`]*`|[_*]")
	return codeOrMark.ReplaceAllStringFunc(text, func(match string) string {
		if len(match) > 1 {
			return match
		}
		return `\` + match
	})
}

// ManPage renders Markdown as a man page.
func ManPage(name string, section int, summary, markdown string) []byte {
	return md2man.Render(fmt.Appendf(nil, "%% %s %d\n\n# NAME\n\n%s - %s\n\n%s", strings.ToUpper(name), section, name, summary, markdown))
}

// CodeBlock makes text a Markdown code block.
func CodeBlock(text string) string {
	var b strings.Builder
	for line := range strings.Lines(strings.Trim(text, "\n") + "\n") {
		b.WriteString("    " + line)
	}
	return b.String()
}

// section is a part of the help after the description.
type section struct{ heading, text string }

func (cmd *Command) sections() []section {
	var subs, flags [][2]string
	codes := append([]int{exit.Failed, exit.Usage}, cmd.ExitCodes...)
	for _, sub := range cmd.Subcommands {
		subs = append(subs, sub.ListRow())
		codes = append(codes, sub.ExitCodes...)
	}
	for _, f := range cmd.Flags {
		flags = append(flags, f.listRow())
	}
	var examples, exits strings.Builder
	for line := range strings.Lines(strings.Trim(cmd.Examples, "\n")) {
		fmt.Fprintf(&examples, "  %s\n", strings.Trim(line, "\t\n"))
	}
	if cmd.RunsChild {
		fmt.Fprintf(&exits, "  %s; otherwise:\n", cmp.Or(cmd.ChildExitHelp, "COMMAND's exit code, if it ran and held the lock until it exited"))
	} else {
		codes = append(codes, exit.OK)
	}
	slices.Sort(codes)
	for _, code := range slices.Compact(codes) {
		label := fmt.Sprint(code)
		if code == exit.Signal {
			label = "128+n"
		}
		fmt.Fprintf(&exits, "  %-5s  %s\n", label, exit.Descriptions[code])
	}
	all := []section{{"Commands", Columns(subs)}, {"Flags", Columns(flags)}, {"Examples", examples.String()}, {"Exit codes", exits.String()}}
	if cmd.Page != "" {
		all = append(all, section{"Manual", "  peer help " + cmd.Page + "\n"})
	}
	return slices.DeleteFunc(all, func(s section) bool { return s.text == "" })
}

// ListRow returns the command's row in a list of commands: its short synopsis and its summary.
func (cmd *Command) ListRow() [2]string {
	var words []string
	for _, a := range cmd.Args {
		word := a.Name
		if a.Repeats {
			word += "..."
		}
		if a.Optional && word != "" {
			word = "[" + word + "]"
		}
		words = append(words, word)
	}
	if cmd.RunsChild {
		words = append(words, "-- COMMAND ARG...")
	}
	return [2]string{strings.TrimSpace(cmd.Name + " " + cmp.Or(cmd.ShortSynopsis, strings.Join(words, " "))), cmd.Summary}
}

// describe returns the placeholder for the flag's value, and its usage text without backquotes.
func (f Flag) describe() (placeholder, about string) {
	if a, rest, ok := strings.Cut(f.Usage, "`"); ok {
		if word, b, ok := strings.Cut(rest, "`"); ok {
			return word, a + word + b
		}
	}
	return cmp.Or(map[Kind]string{Duration: "DURATION", Int: "N"}[f.Kind], "VALUE"), f.Usage
}

// listRow returns the flag's row in a list of flags: its syntax and its description.
func (f Flag) listRow() [2]string {
	term := withDashes(f.Name)
	placeholder, about := f.describe()
	if f.Alias != "" {
		term += ", " + withDashes(f.Alias)
	}
	if f.Kind != Switch {
		term += " " + placeholder
	}
	if f.EnvVar != "" {
		about += " [$" + f.EnvVar + "]"
	}
	if f.Kind == List {
		about += "; repeatable"
	}
	return [2]string{term, about}
}
