package cmdline_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
)

// A repeated flag either accumulates its values or warns that only the last value counts. The
// command runs in both cases.
func TestRepeatedFlagsAccumulateOrWarn(t *testing.T) {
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
			t.Errorf("%s: parsed flag values = %q, %v; want %q", c.line, &out, err, c.values)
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

func TestDurationFlagAcceptsDays(t *testing.T) {
	flags := []cmdline.Flag{{Name: "wait", Kind: cmdline.Duration, Default: time.Minute}}
	for line, want := range map[string]time.Duration{"run": time.Minute, "run --wait 1d2h": 26 * time.Hour, "run --wait 0": 0} {
		var got time.Duration
		app := cmdline.App{Commands: cmdline.LinkParents(&cmdline.Command{Name: "run", Flags: flags, Run: func(c *cmdline.Call) error {
			got = c.Duration("wait")
			return nil
		}})}
		if err := app.Run(t.Context(), cmdline.Process{}, strings.Fields(line)); err != nil || got != want {
			t.Errorf("%s: --wait = %v (error %v), want %v", line, got, err, want)
		}
	}
}

// Flags between NAME and `--` belong to peer, and everything after `--` belongs to the child.
func TestFlagsBeforeDoubleDashAreNotPassedToTheChild(t *testing.T) {
	app := cmdline.App{Commands: cmdline.LinkParents(&cmdline.Command{
		Name:      "run",
		Flags:     []cmdline.Flag{{Name: "wait"}, {Name: "shared", Kind: cmdline.Switch}},
		Args:      []cmdline.Arg{{Name: "NAME"}},
		RunsChild: true,
		Run: func(c *cmdline.Call) error {
			_, err := fmt.Fprintf(c.Stdout, "wait=%s %v %v", c.Flag("wait"), c.Bool("shared"), c.Args)
			return err
		},
	})}
	for line, want := range map[string]string{
		"run job --wait 5s -- ls":              "wait=5s false [job -- ls]",
		"run job --shared --wait=5s -- ls":     "wait=5s true [job -- ls]",
		"run --wait 1s job --wait 5s -- ls":    "wait=5s false [job -- ls]",
		"run job --shared -- ls --wait 1 -- x": "wait= true [job -- ls --wait 1 -- x]",
		"run job git --shared -- file":         "wait= false [job git --shared -- file]",
		"run -- ls --shared -- x":              "wait= false [-- ls --shared -- x]",
		"run job --wait -- ls -- x":            "flag --wait needs a value",
		"run job --wiat 5s -- ls":              "unknown flag --wiat; did you mean --wait?",
		"run job --wait --help -- ls":          "usage: peer run",
		"run job ls -l":                        "`--` is missing before COMMAND",
	} {
		var out strings.Builder
		err := app.Run(t.Context(), cmdline.Process{Stdout: &out, Stderr: &out}, strings.Fields(line))
		if got := fmt.Sprintln(&out, err); !strings.Contains(got, want) {
			t.Errorf("%s: output and error = %q, want them to contain %q", line, got, want)
		}
	}
}
