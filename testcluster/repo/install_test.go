//go:build linux

package repo_test

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// shell runs a shell command line in dir, and returns its output. The command must succeed.
func shell(t *testing.T, dir string, env []string, line string) string {
	t.Helper()
	cmd := exec.Command("sh", "-ec", line)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), env...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("running %s failed: %v\n%s", line, err, out)
	}
	return strings.TrimSpace(string(out))
}

// publish commits the current working tree to a new repository in dir. It returns an environment in
// which the go command resolves the module's URL to that repository, and git cannot reach any
// remote host.
//
// The usual module cache is used, because the build cache identifies a library by its path, and
// another module cache would recompile everything. The test's version of peer is removed from the
// cache afterwards.
func publish(t *testing.T, dir string) (env []string) {
	t.Helper()
	if _, err := os.Stat(".git"); err != nil {
		t.Skip("not in a git checkout")
	}
	repo := filepath.Join(dir, "peer.git")
	config := fmt.Sprintf("[url %q]\ninsteadOf = https://%s\n[user]\nname = test\nemail = test@example.com\n", "file://"+repo, module)
	writeFile(t, filepath.Join(dir, "gitconfig"), config)

	cache := shell(t, ".", nil, "go env GOMODCACHE")
	proxies := strings.FieldsFunc(shell(t, ".", nil, "go env GOPROXY"), func(r rune) bool { return r == ',' || r == '|' })
	proxies = slices.DeleteFunc(proxies, func(p string) bool { return p == "direct" })
	env = []string{
		"GIT_CONFIG_GLOBAL=" + filepath.Join(dir, "gitconfig"), "GIT_ALLOW_PROTOCOL=file",
		// With fixed dates, unchanged files get the same version and hit the build cache.
		"GIT_AUTHOR_DATE=2001-01-01T00:00:00Z", "GIT_COMMITTER_DATE=2001-01-01T00:00:00Z",
		"GOPROXY=" + strings.Join(append([]string{"file://" + cache + "/cache/download"}, proxies...), ","),
		"GONOPROXY=" + module, "GOSUMDB=off", "GOWORK=off",
		// Keep the test's own flags. Changing one, such as -trimpath, would recompile every
		// library.
		"GOFLAGS=-modcacherw " + shell(t, ".", nil, "go env GOFLAGS"),
	}
	commit := shell(t, ".", append(env, "GIT_DIR="+repo, "GIT_WORK_TREE=."),
		"git init -q -b main; git add -A; git commit -qm snapshot; git rev-parse HEAD")
	t.Cleanup(func() {
		shell(t, cache, []string{"M=" + module, "V=v0.0.0-20010101000000-" + commit[:12]}, `
			rm -rf "$M@$V" "cache/download/$M/@v/$V".*
			[ ! -f "cache/download/$M/@v/list" ] || sed -i "/^$V\$/d" "cache/download/$M/@v/list"
			for info in $(grep -ls ":https://$M\$" cache/vcs/*.info); do rm -rf "${info%.info}" "${info%info}lock" "$info"; done`)
	})
	return env
}

// balancingProgram returns a program that runs the two Go blocks from the manual's load balancing
// page, and then shows that the gRPC client connects.
func balancingProgram(t *testing.T) string {
	t.Helper()
	blocks := goBlocks(t, "cmd/peer/manual/balancing.md")
	if len(blocks) != 2 {
		t.Fatalf("the page has %d blocks of Go, and this test runs two", len(blocks))
	}
	imports, dial, _ := strings.Cut(blocks[1], "\n\n")
	return fmt.Sprintf(`package main
import (
	"context"; "fmt"; "log"; "net/http"; "time"
	"github.com/peerhq/peer/agent/balance"
	"google.golang.org/grpc"; "google.golang.org/grpc/connectivity"; "google.golang.org/grpc/credentials/insecure"
)
%s
func run(ctx context.Context) error {
	%s
	%s
	if err != nil { return err }
	conn.Connect()
	for s := conn.GetState(); s != connectivity.Ready && conn.WaitForStateChange(ctx, s); s = conn.GetState() {}
	fmt.Println(conn.GetState())
	return nil
}
func main() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := run(ctx); err != nil { log.Fatal(err) }
}`, imports, blocks[0], dial)
}

// TestPeerInstallsAndWorksAsAGoModule installs peer from a git URL, as a user without a checkout would. It builds
// the manual's load balancing code in a module of its own, and runs that against the installed agent.
func TestPeerInstallsAndWorksAsAGoModule(t *testing.T) {
	slow.Full(t)
	dir := t.TempDir()
	env := append(publish(t, dir), "GOBIN="+dir)
	app := t.TempDir()
	shell(t, app, env, "go mod init example.com/app; go install "+module+"/cmd/peer@latest")
	if info := shell(t, dir, nil, "go version -m peer"); !strings.Contains(info, "mod\t"+module+"\tv0.0.0-2001") || strings.Contains(info, "grpc") {
		t.Errorf("want a binary of this checkout, without gRPC; got\n%s", info)
	}
	writeFile(t, filepath.Join(app, "main.go"), balancingProgram(t))
	all := module + "/" + strings.Join(publicPackages, " "+module+"/")
	shell(t, app, env, "go get "+all+"; go list -deps "+all+`; go get .; go build -o "$GOBIN/app" .`)

	// HTTP/2 is enough for gRPC to connect.
	web := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	web.Config.Protocols = new(http.Protocols)
	web.Config.Protocols.SetHTTP1(true)
	web.Config.Protocols.SetUnencryptedHTTP2(true)
	web.Start()
	defer web.Close()
	addr := web.Listener.Addr().(*net.TCPAddr)
	writeFile(t, filepath.Join(dir, "peer.yaml"), fmt.Sprintf("services: [{name: web, port: %d}]", addr.Port))
	socket := filepath.Join(testenv.ShortDir(t), "peer.sock")
	agent := exec.CommandContext(t.Context(), filepath.Join(dir, "peer"), "agent", "--config", filepath.Join(dir, "peer.yaml"),
		"--bind", "127.0.0.1:0", "--http", "none", "--socket", socket)
	agent.Env = testenv.CleanEnv()
	ended, err := testenv.StartProcess(agent)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { <-ended })

	got := shell(t, dir, []string{"PEER_HTTP_ADDR=unix://" + socket}, "for i in $(seq 300); do ./peer health && break; sleep 0.1; done >/dev/null 2>&1; ./app")
	if want := addr.String() + "\n200 OK\nREADY"; got != want {
		t.Errorf("the program printed\n%s\nwant\n%s", got, want)
	}
}

func writeFile(t *testing.T, file, text string) {
	t.Helper()
	if err := os.WriteFile(file, []byte(text), 0o700); err != nil {
		t.Fatal(err)
	}
}
