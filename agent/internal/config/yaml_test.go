package config_test

import (
	"fmt"
	"os"
	"reflect"
	"runtime"
	"strings"
	"testing"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/internal/config"
	"github.com/peerhq/peer/internal/testkit/slow"
)

// Files that use advanced YAML syntax load the same settings as their plain equivalents.
func TestAdvancedYAMLMatchesPlainEquivalent(t *testing.T) {
	for _, c := range []struct{ yaml, plain string }{
		{"%YAML 1.2\n---\nname: a\n...\n", "name: a"},
		{"# c\n%YAML 1.1\n# c\n---\nname: a\n", "name: a"},
		{"name: &n a\ntags: {host: *n, *n : b}\njoin: [*n]", "name: a\ntags: {host: a, a: b}\njoin: [a]"},
		{"name: &n a\ncluster: &n b\nzone_tag: *n", "name: a\ncluster: b\nzone_tag: b"},
		{"? name\n: a\n!!str cluster: b", "name: a\ncluster: b"},
		{
			"services:\n- check: &id001\n    tcp: h:1\n  name: a\n- check: *id001\n  name: b\n",
			"services: [{name: a, check: {tcp: 'h:1'}}, {name: b, check: {tcp: 'h:1'}}]",
		},
		{ // an explicit key fully replaces a merged one, regardless of order
			"services:\n- &web\n  name: a\n  port: 80\n  tags: [x]\n- tags: [y]\n  <<: *web\n  name: b\n",
			"services: [{name: a, port: 80, tags: [x]}, {name: b, port: 80, tags: [y]}]",
		},
		{
			"x-a: &a {k: a, l: a}\nx-b: &b {<<: *a, l: b}\nx-c: &c {k: c, m: c}\ntags:\n  <<: [*b, *c]\n",
			"tags: {k: a, l: b, m: c}",
		},
		{"x-deep: " + strings.Repeat("[", 31) + strings.Repeat("]", 31) + "\nname: a", "name: a"},
		{"x-deep:\n" + strings.Repeat("- ", 31) + "a\nname: a", "name: a"},
		{"x-wide:\n" + strings.Repeat("- a:\n  - b: {c: [d], e: f}\n  g: h\n", 100) + "name: a", "name: a"},
		{"x-text: '" + strings.Repeat("[", 40_000) + "'\n# " + strings.Repeat("{", 100) + "\nname: a", "name: a"},
		{"name: a\n" + strings.Repeat("#", 1<<20-8), "name: a"},
	} {
		got, _, warnings, err := input{yaml: c.yaml}.load(t)
		want, _, _, _ := input{yaml: c.plain}.load(t)
		if err != nil || warnings != nil || !reflect.DeepEqual(got, want) || reflect.DeepEqual(want, agent.Config{}) {
			t.Errorf("loading the YAML %.200q: error %v, warnings %q, want neither\ngot config %+v\nwant %+v", c.yaml, err, warnings, got, want)
		}
	}
}

// lines returns n copies of format, one per line. In each copy, I is replaced by the zero-based
// line number, J by I+1, and _ by I%100 spaces.
func lines(n int, format string) string {
	var b strings.Builder
	for i := range n {
		b.WriteString(strings.NewReplacer("I", fmt.Sprint(i), "J", fmt.Sprint(i+1), "_", strings.Repeat(" ", i%100)).Replace(format) + "\n")
	}
	return b.String()
}

func TestInvalidOrExcessiveYAMLIsRejected(t *testing.T) {
	const deep, large = "deeper than the limit of 32 levels", "larger than the limit of 1 MiB"
	for _, c := range []struct{ yaml, want string }{
		{"name: *n\ncluster: &n a", `1:7: the alias "*n" has no anchor`},
		{"tags: &t {a: *t}", `the alias "*t" has no anchor`},
		{"name: &n a\ntags:\n  <<: *n", `3:3: << merges mappings, not "a"`},
		{"x-a: &a {prot: 1}\nservices:\n- <<: *a", `1:10: unknown key "services[0].prot"`},
		{"http.addr: x", `write "addr:" on a line below "http:"`},
		{"name: a\ntags: {a: ${A}}", "2:12: ',' or '}' must be specified; peer expands no variables"},
		{"cluster: {{ stage }}", "peer expands no variables or templates"},
		{"name:\u00a0a\ncluster: b", "a no-break space"},
		{"http: {x-a: 1}", `unknown key "http.x-a"`},
		{"%YAML 1.2\n---\nname: a\n---\nname: b", "a second document"},
		{"name: a\n" + strings.Repeat("#", 1<<20-7), large},
		{"x-0: &0 a\n" + lines(25, "x-J: &J [*I, *I, *I, *I, *I, *I, *I, *I]") + "join: *25", "aliases expanded, the file is " + large},
		{"x-0: &0 a\n" + lines(32, "x-J: &J [*I]"), "aliases expanded, the file is nested " + deep},
		{"tags: " + strings.Repeat("[", 32) + strings.Repeat("]", 32), "1:38: the file is nested " + deep},
		{"tags: " + strings.Repeat("[", 1_000_000), deep},
		{"tags: " + strings.Repeat("{a: ", 200_000), deep},
		{"tags: [" + strings.Repeat("- ", 400_000), deep},
		{"tags:\n" + strings.Repeat("- ", 400_000), deep},
		{strings.Repeat("? ", 400_000), deep},
		{lines(33, "_a:"), "33:33: the file is nested " + deep},
		{lines(5000, "kI: v"), "more than the limit of 4096 keys"},
		{strings.Repeat("k", 2000) + ": [a]", "longer than the limit of 1024 bytes"},
	} {
		for _, in := range []input{{yaml: c.yaml}, {files: confD("a.yaml", c.yaml)}} {
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			_, _, _, err := in.load(t)
			runtime.ReadMemStats(&after)
			if mb := (after.TotalAlloc - before.TotalAlloc) >> 20; !strings.Contains(fmt.Sprint(err), c.want) || mb > 32 {
				t.Errorf("load(%.60q) = %.200v, allocating %d MiB; want %s and at most 32 MiB", c.yaml, err, mb, c.want)
			}
		}
	}
}

func TestTooManyYAMLTokensAreRejected(t *testing.T) {
	slow.Test(t)
	_, _, _, err := input{yaml: "join: [" + strings.Repeat("a,", 125_000) + "]"}.load(t)
	if !strings.Contains(fmt.Sprint(err), "limit of 250000 keys, values") {
		t.Errorf("load = %v, want an error about the limit of 250000 tokens", err)
	}
}

// An oversized pipe is rejected, and a second load does not treat its unread remainder as the
// configuration.
func TestOversizedPipeIsRejectedOnEveryLoad(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("needs /dev/fd")
	}
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	go func() {
		defer w.Close()
		_, _ = w.WriteString(strings.Repeat("\n", 1<<20+100))
	}()
	for _, file := range []string{fmt.Sprint("/dev/fd/", r.Fd()), fmt.Sprint("/dev/fd/", r.Fd()), "/dev/zero"} {
		if _, err := config.Load(config.Sources{File: file}, new(agent.Config)); !strings.Contains(fmt.Sprint(err), "limit of 1 MiB") {
			t.Errorf("Load(%s) = %v, want an error about the 1 MiB limit", file, err)
		}
	}
}
