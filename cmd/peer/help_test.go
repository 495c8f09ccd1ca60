package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/diff"

	"github.com/peerhq/peer/cmd/peer/internal/cli"
)

// The help and the man page of each command are as in testdata/help. -update writes them.
func TestHelpIsPinned(t *testing.T) {
	dir := t.TempDir()
	if code, _, said := runInProcess(t, nil, "man", dir); code != 0 {
		t.Fatalf("exit %d: %s", code, said)
	}
	pages := map[string]string{}
	add := func(path string) {
		name := strings.ReplaceAll(path, " ", "-")
		man, err := os.ReadFile(filepath.Join(dir, "man1", name+".1"))
		if err != nil {
			t.Fatal(err)
		}
		pages[name+".1"] = string(man)
		_, pages[name+".txt"], _ = runInProcess(t, nil, append([]string{"help"}, strings.Fields(path)[1:]...)...)
	}
	add("peer")
	for all := cli.App().Commands; len(all) > 0; all = append(all[1:], all[0].Subcommands...) {
		add(all[0].FullName())
	}
	for name, got := range pages {
		file := filepath.Join("testdata/help", name)
		if *update {
			if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if want, err := os.ReadFile(file); err != nil || got != string(want) {
			t.Errorf("%s has changed (%v); if that is meant, run: go test ./cmd/peer -run TestHelpIsPinned -update\n%s", file, err, diff.Diff("want", want, "got", []byte(got)))
		}
	}
	if files, err := os.ReadDir("testdata/help"); err != nil || len(files) != len(pages) {
		t.Errorf("testdata/help has %d files for %d pages, %v", len(files), len(pages), err)
	}
	if page, err := os.ReadFile(filepath.Join(dir, "man7/peer-start.7")); err != nil || !strings.Contains(string(page), ".SH NAME") || !strings.Contains(string(page), "Three hosts") {
		t.Errorf("the man page of a topic: %v\n%s", err, page)
	}
}
