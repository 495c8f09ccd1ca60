package compat_test

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/peerhq/peer/testcluster"
	"github.com/peerhq/peer/testcluster/slow"
	"github.com/peerhq/peer/testcluster/testenv"
)

var record = flag.String("record", "", "record the release with this `name` in testdata")

func TestMain(m *testing.M) {
	code := m.Run()
	testenv.RemoveBinary()
	os.Exit(code)
}

// A describer finds the facts about one aspect of a binary. Either function may be nil.
type describer struct {
	binary func(t *testing.T, p peer) facts             // what the binary offers
	files  func(t *testing.T, p peer, dir string) facts // how it reads the files in a release's testdata directory
}

var parts = map[string]describer{
	"cli":    {binary: describeCLI},
	"config": {binary: describeSettings, files: describeConfigFile},
	"http":   {binary: describeHTTP},
	"stored": {files: describeStored},
}

// prepare describes the binary once. The returned function adds the facts about a release's files.
func (d describer) prepare(t *testing.T, p peer) func(t *testing.T, release string) facts {
	common := facts{}
	if d.binary != nil {
		common = d.binary(t, p)
	}
	return func(t *testing.T, release string) facts {
		f := maps.Clone(common)
		if d.files != nil {
			maps.Copy(f, d.files(t, p, filepath.Join("testdata", release)))
		}
		return f
	}
}

func TestCurrentTreeIsCompatibleWithEveryRelease(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	today := peer(testenv.Binary(t))
	for part, d := range parts {
		t.Run(part, func(t *testing.T) {
			t.Parallel()
			describe := d.prepare(t, today)
			for _, r := range testcluster.Releases {
				t.Run(r.Name, func(t *testing.T) {
					t.Parallel()
					was := readSnapshot(t, r.Name, part)
					checkBreaks(t, r.Name, part, was.lostIn(describe(t, r.Name)))
				})
			}
		})
	}
}

func TestRecord(t *testing.T) {
	if *record == "" {
		t.Skip("by hand: -record NAME records a release")
	}
	last := testcluster.Releases[len(testcluster.Releases)-1]
	if last.Name != *record {
		t.Fatalf("%s must be the last entry of testcluster.Releases, because each snapshot builds on the previous one", *record)
	}
	p := peer(last.Binary(t))
	dir := filepath.Join("testdata", *record)
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Fatalf("%v: a release is recorded once; to do it again, remove the directory", err)
	}
	recordConfig(t, p, dir)
	recordDataDir(t, p, dir)
	recordRedis(t, p, dir)
	recordTerm(t, p, dir)
	for part, d := range parts {
		t.Run(part, func(t *testing.T) {
			describe := d.prepare(t, p)
			changes := describe(t, *record).changesSince(baseline(t, *record, part))
			writeFile(t, filepath.Join(dir, part+".txt"), changes)
		})
	}
}

// facts maps each subject, such as a flag or a route, to its observed properties.
type facts map[string][]string

func (f facts) add(subject string, properties ...string) {
	all := append(f[subject], properties...)
	slices.Sort(all)
	f[subject] = slices.Compact(all)
}

func (f facts) String() string {
	var b strings.Builder
	for _, subject := range slices.Sorted(maps.Keys(f)) {
		fmt.Fprintln(&b, strings.Join(append([]string{subject}, f[subject]...), "\t"))
	}
	return b.String()
}

// readFacts returns no facts if there is no such file.
func readFacts(t *testing.T, path string) facts {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil && !os.IsNotExist(err) {
		t.Fatal(err)
	}
	return parseFacts(string(text))
}

func parseFacts(text string) facts {
	f := facts{}
	for line := range strings.Lines(text) {
		columns := strings.Split(strings.TrimRight(line, "\r\n"), "\t")
		f.add(columns[0], columns[1:]...)
	}
	return f
}

// requires is the prefix of a property that the user must satisfy. A later version may drop such a
// property, but must not add one.
const requires = "requires "

// lostIn returns the compatibility breaks between f and now, each with its current replacement.
func (f facts) lostIn(now facts) map[string]string {
	breaks := map[string]string{}
	for subject, properties := range f {
		has, ok := now[subject]
		if !ok {
			breaks[subject+": removed"] = ""
			continue
		}
		for _, p := range properties {
			if !slices.Contains(has, p) && !strings.HasPrefix(p, requires) {
				breaks[subject+": no longer "+p] = "\n\tnow: " + strings.Join(has, ", ")
			}
		}
		for _, p := range has {
			if !slices.Contains(properties, p) && strings.HasPrefix(p, requires) {
				breaks[subject+": now "+p] = ""
			}
		}
	}
	return breaks
}

// checkBreaks fails the test unless the breaks are exactly the accepted ones.
func checkBreaks(t *testing.T, release, part string, breaks map[string]string) {
	t.Helper()
	for _, complaint := range compare(readFile(t, "testdata/accepted.txt"), release+" "+part+" ", breaks) {
		t.Error(complaint)
	}
}

func compare(accepted, prefix string, breaks map[string]string) (complaints []string) {
	breaks = maps.Clone(breaks)
	for line := range strings.Lines(accepted) {
		if b, ok := strings.CutPrefix(strings.TrimSpace(line), prefix); ok {
			if _, ok := breaks[b]; !ok {
				complaints = append(complaints, "not a break, so remove it from testdata/accepted.txt: "+prefix+b)
			}
			delete(breaks, b)
		}
	}
	for _, b := range slices.Sorted(maps.Keys(breaks)) {
		complaints = append(complaints, "BREAK "+prefix+b+breaks[b])
	}
	return complaints
}

func TestCompareReportsOnlyBreakingChanges(t *testing.T) {
	was := facts{"flag a": {"requires x"}, "field b": {"always", "string"}}
	for _, c := range []struct {
		name, accepted string
		now            facts
		want           string
	}{
		{"additions", "", facts{"flag a": {"x"}, "flag c": nil, "field b": {"always", "not null", "string"}}, ""},
		{"removed", "", facts{"field b": {"always", "string"}}, "BREAK v1 cli flag a: removed"},
		{"changed", "", facts{"flag a": nil, "field b": {"always", "integer"}}, "BREAK v1 cli field b: no longer string\n\tnow: always, integer"},
		{"demanded", "", facts{"flag a": {"requires y"}, "field b": {"always", "string"}}, "BREAK v1 cli flag a: now requires y"},
		{"accepted", "v1 cli flag a: removed\n", facts{"field b": {"always", "string"}}, ""},
		{"accepted for another release", "v0 cli flag a: removed\n", facts{"field b": {"always", "string"}}, "BREAK v1 cli flag a: removed"},
		{"repaired", "v1 cli flag a: removed\n", was, "not a break, so remove it from testdata/accepted.txt: v1 cli flag a: removed"},
	} {
		if got := strings.Join(compare(c.accepted, "v1 cli ", was.lostIn(c.now)), "\n"); got != c.want {
			t.Errorf("%s: compare = %q, want %q", c.name, got, c.want)
		}
	}
}

// Each paragraph of accepted.txt begins with a reason, and each entry names a known release and
// part.
func TestAcceptedBreaksHaveReasons(t *testing.T) {
	for paragraph := range strings.SplitSeq(readFile(t, "testdata/accepted.txt"), "\n\n") {
		if !strings.HasPrefix(paragraph, "# ") {
			t.Errorf("no reason is given for\n%s", paragraph)
		}
		for line := range strings.Lines(paragraph) {
			release, rest, _ := strings.Cut(line, " ")
			part, _, _ := strings.Cut(rest, " ")
			known := slices.ContainsFunc(testcluster.Releases, func(r testcluster.Release) bool { return r.Name == release })
			_, recorded := parts[part]
			knownPart := slices.Contains([]string{"go", "python", "node"}, part) || recorded
			valid := known && knownPart
			if release != "#" && !valid {
				t.Errorf("an accepted break must have the form RELEASE PART BREAK with a known release and part, got the line %s", line)
			}
		}
	}
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func writeFile(t *testing.T, path, text string) string {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
