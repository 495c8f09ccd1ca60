package cmdline_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
)

// A flag that is given twice counts twice, or a warning says that it does not. The command runs.
func TestRepeatedFlags(t *testing.T) {
	flags := []cmdline.Flag{{Name: "output", Alias: "o"}, {Name: "tag", Kind: cmdline.List}, {Name: "wide", Kind: cmdline.Switch}, {Name: "meta", Kind: cmdline.List, Keyed: true}}
	show := func(c *cmdline.Call) error {
		_, err := fmt.Fprint(c.Stdout, c.Flag("output"), c.List("tag"))
		return err
	}
	app := cmdline.App{Commands: cmdline.LinkParents(
		&cmdline.Command{Name: "list", Flags: flags, Args: []cmdline.Arg{{Name: "NAME", Optional: true}}, Run: show},
		&cmdline.Command{Name: "group", Subcommands: []*cmdline.Command{{Name: "list", Flags: flags, Run: show}}},
		&cmdline.Command{Name: "set", Flags: flags, Args: []cmdline.Arg{{Name: "K=V", Repeats: true, Keyed: true}}, Run: show},
		&cmdline.Command{Name: "run", Flags: flags, RunsChild: true, Run: show},
	)}
	for _, c := range []struct{ line, values, warns string }{
		{"list --tag a --tag b", "[a b]", ""},
		{"list --output a --output=b --output c", "c[]", "--output"},
		{"list -o a web -o b", "b[]", "--output"},
		{"list --wide --wide=false", "[]", "--wide"},
		{"list --tag --wide --wide", "[--wide]", ""},
		{"list --wide -- --wide", "[]", ""},
		{"list --meta a=1 --meta b=1", "[]", ""},
		{"list --meta a=1 --meta b=1 --meta a=2", "[]", "--meta a"},
		{"set a=1 b=1", "[]", ""},
		{"set a=1 b=1 a=2", "[]", "a"},
		{"group list -o a -o b", "b[]", "--output"},
		{"run -o a -o b job -- true", "b[]", "--output"},
		{"run -o a job -- curl -o b", "a[]", ""},
		{"run -o a -- -o b", "a[]", ""},
	} {
		var out, errOut strings.Builder
		err := app.Run(t.Context(), cmdline.Process{Stdout: &out, Stderr: &errOut}, strings.Fields(c.line))
		if err != nil || out.String() != c.values {
			t.Errorf("%s: got %q, %v; want %q", c.line, &out, err, c.values)
		}
		want := ""
		if c.warns != "" {
			want = c.warns + " is given more than once; only the last one counts\n"
		}
		if _, got, _ := strings.Cut(errOut.String(), "warning: "); got != want {
			t.Errorf("%s: warned %q, want %q", c.line, &errOut, want)
		}
	}
}
