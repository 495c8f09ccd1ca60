package commandtest

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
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

// All sections of warnings.md are generated from the constants of package warning.
func TestWarningsPageIsCurrent(t *testing.T) {
	const file = "../manual/warnings.md"
	page, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	prose, _, _ := strings.Cut(string(page), "\n## ")
	want := prose + warningSections(t)
	if *update {
		if err := os.WriteFile(file, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if string(page) != want {
		t.Errorf("the manual's list of warnings is outdated: run go test ./cmd/peer/commandtest -run %s -update", t.Name())
	}
}

// warningSections returns a Markdown section for each group of constants in package warning.
func warningSections(t *testing.T) string {
	source, err := parser.ParseFile(token.NewFileSet(), "../../../internal/base/warning/warning.go", nil, parser.ParseComments)
	if err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	for _, decl := range source.Decls {
		group, ok := decl.(*ast.GenDecl)
		if !ok || group.Tok != token.CONST {
			continue
		}
		var entries []string
		for _, spec := range group.Specs {
			constant := spec.(*ast.ValueSpec)
			code := strings.Trim(constant.Values[0].(*ast.BasicLit).Value, `"`)
			if constant.Comment == nil {
				t.Errorf("the code %s has no comment that says what it means", code)
			}
			entries = append(entries, fmt.Sprintf("- `%s`: %s", code, constant.Comment.Text()))
		}
		slices.SortFunc(entries, func(a, b string) int { return strings.Compare(strings.Split(a, "`")[1], strings.Split(b, "`")[1]) })
		fmt.Fprintf(&b, "\n## %s\n%s", group.Doc.Text(), strings.Join(entries, ""))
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

// A code that does not come from a constant is a string literal, or is derived from a Redis error.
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
			t.Errorf("the code %s is not in the manual: declare it in package warning, and use that constant", code)
		}
	}
}
