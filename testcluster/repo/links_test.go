package repo_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	fencedCode      = regexp.MustCompile("(?ms)^```.*?^```")
	markdownLink    = regexp.MustCompile(`\[([^\[\]]*)\]\(([^):#]*)(?:#([^)]*))?\)`)
	markdownHeading = regexp.MustCompile(`(?m)^#+ (.*)`)
	notInAnchor     = regexp.MustCompile(`[^\pL\pN_ -]`)
	helpReference   = regexp.MustCompile("`peer help ([a-z]+)`")
)

// pageLink is a Markdown link to a file of this repository.
type pageLink struct{ text, file, anchor string }

func proseOf(t *testing.T, page string) string {
	t.Helper()
	return fencedCode.ReplaceAllString(readText(t, page), "")
}

func linksOf(t *testing.T, page string) (links []pageLink) {
	t.Helper()
	for _, m := range markdownLink.FindAllStringSubmatch(proseOf(t, page), -1) {
		file := page
		if m[2] != "" {
			file = filepath.Join(filepath.Dir(page), m[2])
		}
		links = append(links, pageLink{text: m[1], file: file, anchor: m[3]})
	}
	return links
}

// anchorsOf returns the anchors that GitHub gives to the headings of a page.
func anchorsOf(t *testing.T, page string) (anchors []string) {
	t.Helper()
	for _, m := range markdownHeading.FindAllStringSubmatch(proseOf(t, page), -1) {
		words := notInAnchor.ReplaceAllString(strings.ToLower(m[1]), "")
		anchors = append(anchors, strings.ReplaceAll(words, " ", "-"))
	}
	return anchors
}

func markdownFiles(t *testing.T, root string) (pages []string) {
	t.Helper()
	err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && slices.Contains([]string{".git", ".venv", "dist", "node_modules"}, entry.Name()) {
			return fs.SkipDir
		}
		if filepath.Ext(path) == ".md" {
			pages = append(pages, path)
		}
		return nil
	})
	if err != nil || len(pages) == 0 {
		t.Fatalf("got %d Markdown files in %s, %v, want at least one", len(pages), root, err)
	}
	return pages
}

func TestMarkdownLinksAndAnchorsExist(t *testing.T) {
	for _, page := range markdownFiles(t, ".") {
		for _, l := range linksOf(t, page) {
			if _, err := os.Stat(l.file); err != nil {
				t.Errorf("%s has a broken link: %v", page, err)
				continue
			}
			if l.anchor != "" && !slices.Contains(anchorsOf(t, l.file), l.anchor) {
				t.Errorf("%s links to #%s, but %s has no such heading", page, l.anchor, l.file)
			}
			if m := helpReference.FindStringSubmatch(l.text); m != nil && filepath.Base(l.file) != m[1]+".md" {
				t.Errorf("%s links %s to %s, want %s.md", page, l.text, l.file, m[1])
			}
		}
	}
}

func TestManualReferencesAreLinks(t *testing.T) {
	const dir = "cmd/peer/manual"
	pages := markdownFiles(t, dir)
	for _, page := range pages {
		unlinked := markdownLink.ReplaceAllString(proseOf(t, page), "")
		for _, m := range helpReference.FindAllStringSubmatch(unlinked, -1) {
			if slices.Contains(pages, filepath.Join(dir, m[1]+".md")) {
				t.Errorf("%s has a bare %s, want [%[2]s](%s.md)", page, m[0], m[1])
			}
		}
	}
}
