package repo_test

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func readText(t *testing.T, file string) string {
	t.Helper()
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// block is a fenced block of code in a Markdown page.
type block struct{ language, text string }

func codeBlocks(t *testing.T, page string) (blocks []block) {
	t.Helper()
	for _, m := range regexp.MustCompile("(?ms)^```(\\w*)\n(.*?)^```").FindAllStringSubmatch(readText(t, page), -1) {
		blocks = append(blocks, block{language: m[1], text: m[2]})
	}
	return blocks
}

func goBlocks(t *testing.T, page string) (texts []string) {
	t.Helper()
	for _, b := range codeBlocks(t, page) {
		if b.language == "go" {
			texts = append(texts, b.text)
		}
	}
	return texts
}

// linkedFiles returns the files to which a page links.
func linkedFiles(t *testing.T, page string) (files []string) {
	t.Helper()
	for _, l := range linksOf(t, page) {
		files = append(files, l.file)
	}
	return files
}

func TestReadmeLinksToEachFolder(t *testing.T) {
	links := linkedFiles(t, "README.md")
	entries, err := os.ReadDir(".")
	if err != nil {
		t.Fatal(err)
	}
	for _, entry := range entries {
		name := entry.Name()
		if !entry.IsDir() || strings.HasPrefix(name, ".") || name == "dist" {
			continue
		}
		if name == "cmd" {
			name = filepath.Join("cmd", "peer")
		}
		if !slices.Contains(links, name) {
			t.Errorf("the README's table of folders lacks %s", name)
		}
	}
}

func TestManualIndexLinksToEachPage(t *testing.T) {
	links := linkedFiles(t, "cmd/peer/manual/README.md")
	pages, err := filepath.Glob("cmd/peer/manual/[a-z]*.md")
	if err != nil || len(pages) == 0 {
		t.Fatalf("got %d pages, %v, want at least one", len(pages), err)
	}
	for _, page := range pages {
		if !slices.Contains(links, page) {
			t.Errorf("the manual's index lacks %s", page)
		}
	}
}
