//go:build linux

package peer_test

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"

	"github.com/peerhq/peer/testcluster/slow"
	"github.com/peerhq/peer/testcluster/testenv"
)

// notRun are the README's lines that TestReadme leaves out, by their beginning, and why.
var notRun = map[string]string{
	"go test ./...": "it would run this test again",
}

// daemons are the README's lines that do not end, by their beginning, each with a command
// that succeeds once it works.
var daemons = map[string]string{
	"go run ./cmd/peer dev": "peer lock --wait 0 demo -- peer status",
	"peer agent ":           "peer health",
	"peer watch ":           "grep 10.0.0.1 reload-nginx.ran",
	"peer elect scheduler ": "test -e scheduler.ran",
	"peer elect --shards ":  "peer next --key anna mail | grep 10.0.0.1:90",
}

// readme is the code in README.md.
type readme struct {
	commands []command
	goCode   []string
}

// command is a line of shell, and the output that the README shows for it, if any.
type command struct{ line, output string }

func (c command) installs() bool {
	return strings.Contains(c.line, "go install ") || strings.HasPrefix(c.line, "go get ")
}

// lookupPrefix returns the value of the key in m with which c begins, or "".
func (c command) lookupPrefix(m map[string]string) string {
	for start, v := range m {
		if strings.HasPrefix(c.line, start) {
			return v
		}
	}
	return ""
}

func readText(t *testing.T, file string) string {
	t.Helper()
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func parseReadme(t *testing.T) (r readme) {
	t.Helper()
	for _, m := range regexp.MustCompile("(?ms)^```(\\w*)\n(.*?)^```").FindAllStringSubmatch(readText(t, "README.md"), -1) {
		switch text := strings.ReplaceAll(m[2], "\\\n", ""); m[1] {
		case "go":
			r.goCode = append(r.goCode, text)
		case "sh":
			for line := range strings.Lines(text) {
				r.commands = append(r.commands, command{line: strings.TrimSpace(line)})
			}
		case "console":
			for part := range strings.SplitSeq(strings.TrimPrefix(text, "$ "), "\n$ ") {
				line, output, _ := strings.Cut(part, "\n")
				r.commands = append(r.commands, command{line, output})
			}
		default:
			t.Fatalf("README.md has a block of %q, which no test runs; use go, sh or console", m[1])
		}
	}
	return r
}

// program returns a Go program that runs the README's two examples, and then shows that the
// gRPC client connects.
func (r readme) program(t *testing.T) string {
	t.Helper()
	if len(r.goCode) != 2 {
		t.Fatalf("README.md has %d blocks of Go, and this test runs two", len(r.goCode))
	}
	imports, dial, _ := strings.Cut(r.goCode[1], "\n\n")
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
}`, imports, r.goCode[0], dial)
}

// The README links to every page of the manual, and to nothing that is gone.
func TestReadmeLinks(t *testing.T) {
	var links []string
	for _, m := range regexp.MustCompile(`\]\(([^):#]+)\)`).FindAllStringSubmatch(readText(t, "README.md"), -1) {
		if _, err := os.Stat(m[1]); err != nil {
			t.Errorf("README.md has a broken link: %v", err)
		}
		links = append(links, m[1])
	}
	pages, err := filepath.Glob("cmd/peer/manual/*.md")
	if err != nil || len(pages) == 0 {
		t.Fatalf("got %d pages, %v", len(pages), err)
	}
	for _, page := range pages {
		if !slices.Contains(links, page) {
			t.Errorf("the README's table of the manual lacks %s", page)
		}
	}
}

// readmeDir names, for the test's second process, the directory in which peer is installed.
const readmeDir = "PEER_TEST_README_DIR"

// TestReadme does what the README says, from its text. It installs peer from a git URL.
// Then it starts itself again in namespaces without a way out, where the README's host
// names, ports and paths exist, and runs the other lines and the Go code there.
func TestReadme(t *testing.T) {
	slow.Full(t)
	r := parseReadme(t)
	if dir := os.Getenv(readmeDir); dir != "" {
		followReadme(t, dir, r)
		return
	}
	dir := t.TempDir()
	install(t, dir, r)

	// When the first process of a PID namespace ends, the kernel ends all others.
	unshare := []string{"--net", "--uts", "--pid", "--mount-proc", "--fork", "--kill-child"}
	if out, err := exec.Command("unshare", append(unshare, "sh", "-c", "ip link add type veth && command -v curl")...).CombinedOutput(); err != nil {
		testenv.Unavailable(t, "netns", fmt.Sprintf("needs root, unshare, ip and curl: %v %s", err, out))
	}
	cmd := exec.CommandContext(t.Context(), "unshare", append(unshare, os.Args[0], "-test.run=^TestReadme$", "-test.v", "-test.timeout=10m")...)
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool {
		name, _, _ := strings.Cut(strings.ToUpper(v), "=")
		return strings.HasPrefix(name, "PEER_") || strings.HasSuffix(name, "_PROXY") || name == "XDG_RUNTIME_DIR"
	})
	cmd.Env = append(cmd.Env, readmeDir+"="+dir, "PEER_TEST_TIER=full", "PEER_CONFIG="+filepath.Join(dir, "empty.yaml"),
		"PATH="+filepath.Join(dir, "bin")+":"+os.Getenv("PATH"))
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Fatal(err)
	}
}

// threeHosts makes this namespace host-a, and adds two more on a bridge.
const threeHosts = `
	mount --bind hosts /etc/hosts; mount -t tmpfs none /run
	echo host-a >/proc/sys/kernel/hostname
	ip link set lo up; ip link add lan up type bridge; ip addr add 10.0.0.1/24 dev lan
	n=2
	for host in host-b host-c; do
		ip netns add $host
		ip link add $host up master lan type veth peer name eth0 netns $host
		ip -n $host addr add 10.0.0.$n/24 dev eth0; ip -n $host link set eth0 up; ip -n $host link set lo up
		n=$((n + 1))
	done`

// onHost runs $LINE on the host $HOST, in a directory of its own with a copy of the gossip key.
const onHost = `exec ip netns exec $HOST unshare --uts sh -ec '
	echo $HOST >/proc/sys/kernel/hostname; mount -t tmpfs none /run; mkdir $HOST; cp -p gossip.key $HOST; cd $HOST
	eval "$LINE"'`

func followReadme(t *testing.T, dir string, r readme) {
	if os.Getpid() != 1 {
		t.Fatalf("%s is set, but this is not the test's own namespace", readmeDir)
	}
	writeFile(t, filepath.Join(dir, "empty.yaml"), "")
	writeFile(t, filepath.Join(dir, "hosts"), "127.0.0.1 localhost\n10.0.0.1 host-a redis.lan\n10.0.0.2 host-b\n10.0.0.3 host-c\n")
	for _, script := range []string{"deploy.sh", "reload-nginx", "scheduler"} {
		writeFile(t, filepath.Join(dir, script), "#!/bin/sh\ncat >$0.ran\n")
	}
	writeFile(t, filepath.Join(dir, "worker"), "#!/bin/sh\nexec sleep 600\n")
	shell(t, dir, nil, threeHosts)
	serveRedisAndWeb(t)

	for _, c := range r.commands {
		if c.installs() || c.lookupPrefix(notRun) != "" {
			continue
		}
		t.Log(c.line)
		switch works := c.lookupPrefix(daemons); {
		case strings.HasPrefix(c.line, "go run "): // in the clone, and on the agent's port
			stop := startDaemon(t, ".", nil, c.line)
			awaitCommand(t, dir, command{line: works})
			stop()
			awaitCommand(t, dir, command{line: "! peer health"})
		case works != "":
			startDaemon(t, dir, nil, c.line)
			if strings.HasPrefix(c.line, "peer agent ") {
				startDaemon(t, dir, []string{"HOST=host-b", "LINE=" + c.line}, onHost)
				startDaemon(t, dir, []string{"HOST=host-c", "LINE=" + c.line}, onHost)
			}
			awaitCommand(t, dir, command{line: works})
		case c.output != "":
			awaitCommand(t, dir, c)
		default:
			shell(t, dir, nil, c.line)
		}
	}
	shell(t, dir, nil, "test -e deploy.sh.ran")
	const want = "10.0.0.1:8080\n200 OK\nREADY"
	if got := shell(t, dir, nil, "readme"); got != want {
		t.Errorf("the Go code printed\n%s\nwant\n%s", got, want)
	}
}

// serveRedisAndWeb starts the two servers that the README takes for granted. The web server
// speaks HTTP/2 too, which is enough for gRPC to connect.
func serveRedisAndWeb(t *testing.T) {
	redis := miniredis.NewMiniRedis()
	redis.ClockTTL(true)
	l, err := net.Listen("tcp", ":8080")
	if err := errors.Join(err, redis.StartAddr("10.0.0.1:6379")); err != nil {
		t.Fatal(err)
	}
	web := &http.Server{
		Protocols: new(http.Protocols),
		Handler:   http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "hello") }),
	}
	web.Protocols.SetHTTP1(true)
	web.Protocols.SetUnencryptedHTTP2(true)
	go web.Serve(l)
	t.Cleanup(func() { web.Close(); redis.Close() })
}

// startDaemon starts a line of shell. It runs until stop, which is Ctrl-C, or the end of the test.
func startDaemon(t *testing.T, dir string, env []string, line string) (stop func()) {
	t.Helper()
	cmd := exec.Command("sh", "-c", line)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), env...)
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	return func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGINT)
		_ = cmd.Wait() // it reports the signal
	}
}

// varyingOutput matches the parts of an output that differ between runs: durations, and the width
// of columns.
var varyingOutput = regexp.MustCompile(`\s+(\d[\d.]*(µs|ms|s|m|h)\s+)*`)

// awaitCommand repeats c until it succeeds with its output, if it has one.
func awaitCommand(t *testing.T, dir string, c command) {
	t.Helper()
	normal := func(s string) string { return varyingOutput.ReplaceAllString(strings.TrimSpace(s), " ") }
	limit := 30 * time.Second
	if c.output == "" {
		limit = 5 * time.Minute // go run may have to compile
	}
	for end := time.Now().Add(limit); ; time.Sleep(200 * time.Millisecond) {
		cmd := exec.Command("sh", "-c", c.line)
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		if err == nil && (c.output == "" || normal(string(out)) == normal(c.output)) {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("%s: %v; got\n%s\nwant\n%s", c.line, err, out, c.output)
		}
	}
}
