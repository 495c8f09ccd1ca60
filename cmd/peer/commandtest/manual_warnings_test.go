package commandtest

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/peerhq/peer/cmd/peer/manual"
	"github.com/peerhq/peer/internal/base/warning"
)

// All sections of warnings.md are generated from the table in package warning.
func TestWarningsPageIsCurrent(t *testing.T) {
	const file = "../manual/warnings.md"
	page, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	prose, _, _ := strings.Cut(string(page), "\n## ")
	want := prose + warningSections()
	if *update {
		if err := os.WriteFile(file, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if string(page) != want {
		t.Errorf("the manual's list of warnings is outdated: run go test ./cmd/peer/commandtest -run %s -update", t.Name())
	}
}

// warningSections returns a Markdown section for each section of the table of faults.
func warningSections() string {
	var b strings.Builder
	for _, section := range []warning.Section{warning.Problems, warning.Warnings, warning.Findings, warning.RedisFindings} {
		fmt.Fprintf(&b, "\n## %s\n\n", section)
		for _, f := range warning.All() {
			if f.Section != section {
				continue
			}
			weight := map[warning.Severity]string{warning.Outage: " (outage)", warning.Attention: " (alert)"}[f.Severity]
			entry := fmt.Sprintf("- `%s`: %s", f.Code, f.Meaning)
			if weight != "" && len(entry+weight) > 100 { // the width of the manual
				entry += "\n "
			}
			b.WriteString(entry + weight + "\n")
		}
	}
	return b.String()
}

// The next test reads only lockclient's list, so a cause that the backend alone declares would reach the
// doctor undocumented.
func TestEveryCauseOfTheBackendIsExported(t *testing.T) {
	exported := findLines(t, "../../../lockclient/errors.go", `\tCause\w+ +Cause = "([^"]+)".*`)
	for _, cause := range findLines(t, "../../../lockclient/internal/backend/errors.go", `\tCause\w+ += "([^"]+)".*`) {
		if !slices.Contains(exported, cause) {
			t.Errorf("the backend's cause %q has no constant in lockclient/errors.go: see CONTRIBUTING.md", cause)
		}
	}
}

// A code that does not come from the table is a string literal, or is derived from a Redis error.
func TestEveryWarningCodeIsInTheManual(t *testing.T) {
	var codes []string
	for _, cause := range findLines(t, "../../../lockclient/errors.go", `\tCause\w+ +Cause = "([^"]+)".*`) {
		codes = append(codes, warning.ForRedis(cause))
	}
	literal := regexp.MustCompile(`(?:\bCode:\s+|\.Code == |addFinding\([^,]+,\s+|\.warn\()"(\w+)"`)
	collect := func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".go" || strings.HasSuffix(path, "_test.go") {
			return err
		}
		source, err := os.ReadFile(path)
		for _, match := range literal.FindAllSubmatch(source, -1) {
			codes = append(codes, string(match[1]))
		}
		return err
	}
	for _, dir := range []string{"../../../agent", "../../../cluster", "../internal"} {
		if err := filepath.WalkDir(dir, collect); err != nil {
			t.Fatal(err)
		}
	}
	for _, code := range codes {
		if manual.Warning(code) == "" {
			t.Errorf("the code %s is not in the manual: declare it in package warning, and use its name there", code)
		}
	}
}
