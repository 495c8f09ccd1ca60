package repo_test

import (
	"fmt"
	"go/doc/comment"
	"go/parser"
	"go/token"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/peerhq/peer/internal/testkit/slow"
)

// overviewProgram supplies what the snippets take for granted.
const overviewProgram = `package main

import (
	"context"
	"fmt"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/selector"
)

var _ = []any{fmt.Sprint, hclog.Default, selector.RoundRobin, agent.Start, api.NewClient, cluster.Start, lockclient.Start}

func write(context.Context, uint64) error { return nil }

func run(ctx context.Context) error {
%s
	return nil
}

func main() { _ = run(context.Background()) }
`

func TestFirstProgramOfEachOverviewCompiles(t *testing.T) {
	slow.Full(t)
	for _, pkg := range []string{"agent", "agent/api", "cluster", "lockclient"} {
		file, err := parser.ParseFile(token.NewFileSet(), filepath.Join(pkg, "doc.go"), nil, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		snippet := firstCodeBlock(file.Doc.Text())
		if snippet == "" {
			t.Errorf("the overview of %s has no code", pkg)
			continue
		}
		dir := t.TempDir()
		writeFile(t, filepath.Join(dir, "main.go"), fmt.Sprintf(overviewProgram, snippet))
		build := exec.Command("go", "build", "-o", filepath.Join(dir, "program"), filepath.Join(dir, "main.go"))
		if out, err := build.CombinedOutput(); err != nil {
			t.Errorf("the code in the overview of %s does not compile: %v\n%s", pkg, err, out)
		}
	}
}

func firstCodeBlock(doc string) string {
	for _, block := range new(comment.Parser).Parse(doc).Content {
		if code, ok := block.(*comment.Code); ok {
			return code.Text
		}
	}
	return ""
}
