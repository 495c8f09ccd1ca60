package repo_test

import (
	"fmt"
	"go/doc/comment"
	"go/parser"
	"go/token"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// overviews has a row for each package whose overview has a program. The program consists of the
// first blocks of code, followed by epilogue. script runs it as `overview`, and checks the result.
var overviews = []struct {
	name, file string
	blocks     int
	epilogue   string
	script     string
}{
	{
		name: "agent", file: "agent/doc.go", blocks: 1,
		epilogue: `next, err := client.Next(ctx, api.NextQuery{Service: "web"}); fmt.Println(next.Peers); return err`,
		script:   `overview >out; grep 'web 8080' out`,
	},
	{
		name: "api", file: "agent/api/doc.go", blocks: 1,
		script: `start_redis; start_agent --redis redis://127.0.0.1; overview >out; grep 'fence [1-9]' out`,
	},
	{
		name: "balance", file: "agent/balance/doc.go", blocks: 2,
		epilogue: `fmt.Println(resp.Status); return nil`,
		script: `start_agent; peer services register web --port 8080; "$PROGRAMS" serveHTTP &
			until curl -s 127.0.0.1:8080; do sleep 0.1; done
			overview >out; grep 'connect to .*:8080' out; grep '200 OK' out`,
	},
	{
		name: "grpcresolver", file: "agent/balance/grpcresolver/resolver.go", blocks: 1,
		epilogue: `reply, err := grpc_health_v1.NewHealthClient(conn).Check(ctx, nil, grpc.WaitForReady(true)); fmt.Println(reply); return err`,
		script:   `start_agent; "$PROGRAMS" serveGRPC & peer services register web --port 8080; overview >out; grep SERVING out`,
	},
	{
		// The program starts on one of its own seeds while the first seed is down. It must log that,
		// keep running, and join when that seed starts.
		name: "cluster", file: "cluster/doc.go", blocks: 1,
		script: `ip addr add 10.0.0.1/32 dev lo; ip addr add 10.0.0.2/32 dev lo; peer keygen -o gossip.key
			"$PROGRAMS" cluster 2>log & program=$!
			until grep 10.0.0.1 log; do kill -0 $program; sleep 0.1; done
			start_agent --bind 10.0.0.1:7946 --encrypt-file gossip.key
			until peer members host-b | grep alive; do kill -0 $program; sleep 0.1; done`,
	},
	{
		name: "lockclient", file: "lockclient/doc.go", blocks: 1,
		epilogue: `return err`,
		script:   `start_redis; overview >out; grep 'fence [1-9]' out`,
	},
	{
		name: "selector", file: "selector/doc.go", blocks: 1,
		epilogue: `return nil`,
		script:   `overview >out; test "$(sort out | uniq -c | grep -c ' 2 10.0.0.')" = 3`,
	},
}

// overviewPrograms supplies what the overviews take for granted. Linking is slow, so they share one
// binary, whose argument selects the program.
const overviewPrograms = `package main

import (
	"context"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/balance"
	"github.com/peerhq/peer/agent/balance/grpcresolver"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/selector"
)

func write(_ context.Context, fence uint64) error {
	_, err := fmt.Println("fence", fence)
	return err
}

var programs = map[string]func(context.Context) error{
	"serveHTTP": func(context.Context) error {
		return http.ListenAndServe(":8080", http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	},
	"serveGRPC": func(context.Context) error {
		listener, err := net.Listen("tcp", ":8080")
		if err != nil {
			return err
		}
		server := grpc.NewServer()
		grpc_health_v1.RegisterHealthServer(server, health.NewServer())
		return server.Serve(listener)
	},
%s}

func main() {
	if err := programs[os.Args[1]](context.Background()); err != nil {
		log.Fatal(err)
	}
}
`

// overviewHost prepares an empty host, on which the default ports and paths are free.
const overviewHost = `
	mount -t tmpfs -o mode=755 none /run
	ip link set lo up
	peer() { "$PEER" "$@"; }
	overview() { "$PROGRAMS" "$NAME"; }
	start_agent() {
		"$PEER" agent --data-dir data "$@" &
		until peer members; do kill -0 $!; sleep 0.1; done
	}
	start_redis() {
		redis-server --bind 127.0.0.1 --save '' &
		until redis-cli ping; do kill -0 $!; sleep 0.1; done
	}
`

// Each overview's program runs as it stands, with its own addresses and default settings.
func TestProgramOfEachOverviewRuns(t *testing.T) {
	slow.Test(t)
	isolated := []string{"--net", "--pid", "--mount-proc", "--fork", "--kill-child"}
	probe := "ip link && for program in curl redis-server redis-cli; do command -v $program; done"
	if out, err := exec.Command("unshare", append(isolated, "sh", "-ec", probe)...).CombinedOutput(); err != nil {
		testenv.Unavailable(t, "netns", fmt.Sprintf("needs root, ip, curl and redis-server: %v %s", err, out))
	}
	programs := buildOverviews(t)
	for _, overview := range overviews {
		t.Run(overview.name, func(t *testing.T) {
			t.Parallel()
			args := append([]string{"--signal=KILL", "180", "unshare"}, isolated...)
			cmd := exec.Command("timeout", append(args, "sh", "-exc", overviewHost+overview.script)...)
			cmd.Dir = t.TempDir()
			cmd.Env = append(testenv.CleanEnv(), "HOME="+cmd.Dir, "XDG_RUNTIME_DIR=", "http_proxy=", "PEER_CONFIG=/dev/null",
				"PEER="+testenv.Binary(t), "PROGRAMS="+programs, "NAME="+overview.name)
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Errorf("the program in %s does not work: %v\n%s", overview.file, err, out)
			}
		})
	}
}

// buildOverviews returns the path of a binary with the programs of all overviews.
func buildOverviews(t *testing.T) string {
	t.Helper()
	var entries strings.Builder
	for _, overview := range overviews {
		fmt.Fprintf(&entries, "%q: func(ctx context.Context) error {\n", overview.name)
		for _, block := range overviewBlocks(t, overview.file)[:overview.blocks] {
			for line := range strings.Lines(block) {
				if !strings.HasPrefix(line, "import ") {
					entries.WriteString(line)
				}
			}
		}
		fmt.Fprintf(&entries, "%s\n},\n", overview.epilogue)
	}
	dir := t.TempDir()
	source := filepath.Join(dir, "main.go")
	binary := filepath.Join(dir, "programs")
	writeFile(t, source, fmt.Sprintf(overviewPrograms, &entries))
	if out, err := exec.Command("go", "build", "-ldflags=-s -w", "-o", binary, source).CombinedOutput(); err != nil {
		t.Fatalf("the code in an overview does not compile: %v\n%s", err, out)
	}
	return binary
}

// overviewBlocks returns the blocks of code in a file's package comment.
func overviewBlocks(t *testing.T, path string) (blocks []string) {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ParseComments|parser.PackageClauseOnly)
	if err != nil {
		t.Fatal(err)
	}
	for _, block := range new(comment.Parser).Parse(file.Doc.Text()).Content {
		if code, ok := block.(*comment.Code); ok {
			blocks = append(blocks, code.Text)
		}
	}
	return blocks
}
