package commandtest

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/diff"

	"github.com/peerhq/peer/cmd/peer/internal/cli"
)

// helpPages returns the help text for peer and each of its commands, keyed by man page name.
func helpPages(t *testing.T) map[string]string {
	pages := map[string]string{}
	_, pages["peer"], _ = runInProcess(t, nil, "help")
	for all := cli.App().Commands; len(all) > 0; all = append(all[1:], all[0].Subcommands...) {
		words := strings.Fields(all[0].FullName())
		args := append([]string{"help"}, words[1:]...)
		if name := all[0].FullName(); name == "peer redis" || name == "peer alerts" || name == "peer cron" { // peer help shows their pages of the manual
			args = []string{words[1], "--help"}
		}
		_, pages[strings.Join(words, "-")], _ = runInProcess(t, nil, args...)
	}
	return pages
}

// checkPinned compares got with a golden file, which -update writes first.
func checkPinned(t *testing.T, file, got string) {
	t.Helper()
	if *update {
		if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if want, err := os.ReadFile(file); err != nil || got != string(want) {
		t.Errorf("%s has changed (%v); if that is meant, run: go test ./cmd/peer/commandtest -run %s -update\n%s", file, err, t.Name(), diff.Diff("want", want, "got", []byte(got)))
	}
}

// Each command's help text matches its golden file in testdata/help.
func TestHelpIsPinned(t *testing.T) {
	pages := helpPages(t)
	for name, help := range pages {
		checkPinned(t, filepath.Join("testdata/help", name+".txt"), help)
	}
	if files, err := os.ReadDir("testdata/help"); err != nil || len(files) != len(pages) {
		t.Errorf("testdata/help has %d files, want one for each of %d help pages (error: %v)", len(files), len(pages), err)
	}
}

// markup matches the formatting that may differ between a help text and its man page: roff
// requests, font changes and escapes, Markdown punctuation, and whitespace.
var markup = regexp.MustCompile(`(?m)^\.[A-Z]+|\\f[BIRP]|\\&|\\\(bu 2|[-\\:\s\x60]`)

// Each command has a man page that contains every line of its help text. One page is also compared
// with a golden file, to check the layout.
func TestManPagesContainEachCommandsHelpText(t *testing.T) {
	dir := t.TempDir()
	if code, _, said := runInProcess(t, nil, "man", dir); code != 0 {
		t.Fatalf("peer man: exit status %d, want 0: %s", code, said)
	}
	read := func(name string) string {
		page, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		return string(page)
	}
	plain := func(text string) string { return strings.ToLower(markup.ReplaceAllString(text, "")) }
	for name, help := range helpPages(t) {
		man := plain(read("man1/" + name + ".1"))
		for line := range strings.Lines(help) {
			if !strings.Contains(man, plain(strings.TrimPrefix(line, "usage:"))) {
				t.Errorf("the man page %s lacks %q", name, line)
			}
		}
	}
	checkPinned(t, "testdata/peer-tags-set.1", read("man1/peer-tags-set.1"))
	if page := read("man7/peer-start.7"); !strings.Contains(page, ".SH NAME") || !strings.Contains(page, "Three hosts") {
		t.Errorf("peer-start.7 lacks its NAME section or its text:\n%s", page)
	}
}
