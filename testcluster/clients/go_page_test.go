//go:build linux

package clients_test

import (
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
)

// buildGoPage builds the programs of `peer help go` into one binary, because linking is slow. The
// binary's argument selects a program by the file name in its first line. The scheduler's period is
// shortened.
func (h *host) buildGoPage() string {
	binary := h.path("programs")
	args := []string{"build", "-ldflags=-s", "-o", binary}
	var entries []string
	for _, program := range h.programsOf("cmd/peer/manual/go.md", "go") {
		name := regexp.MustCompile(`^// (\w+)\.go`).FindStringSubmatch(program)[1]
		program = strings.NewReplacer("func main()", "func "+name+"Main()", `":8080"`, `"127.0.0.1:0"`).Replace(program)
		args = append(args, h.write(name+".go", h.editProgram(program)))
		entries = append(entries, fmt.Sprintf("%q: %sMain", name, name))
	}
	if len(entries) != 6 {
		h.Fatalf("the page has %d programs, and the tests run 6", len(entries))
	}
	const dispatcher = `package main; import "os"; func main() { map[string]func(){%s}[os.Args[1]]() }`
	args = append(args, h.write("main.go", fmt.Sprintf(dispatcher, strings.Join(entries, ", "))))
	out, err := exec.Command("go", args...).CombinedOutput()
	if err != nil {
		h.Fatalf("the go command failed: %v\n%s", err, out)
	}
	return binary
}

func TestGoPageProgramsRun(t *testing.T) {
	inEach(t, []string{"go"}, func(h *host) {
		binary := h.buildGoPage()
		run := func(name, output string) {
			h.Helper()
			p := h.start(h.env, binary, name)
			p.exits()
			p.expect(output)
		}

		// The caller reaches the server. After SIGTERM, the instance is removed rather than marked
		// critical.
		server := h.start(h.env, binary, "server")
		server.expect(`announced web-\d+`)
		h.awaitHealth("passing")
		run("call", "200 OK")
		h.stopServer(server, "web")
		h.await("web is removed", func() bool {
			return len(must(h.client.Services(h.Context(), api.ServicesQuery{})).Services) == 0
		})

		run("lock", `writing with fence \d+`)
		must(h.client.Acquire(h.Context(), "report", api.LockOptions{TTL: time.Minute}))
		run("lock", "busy")

		run("digest", "sending the digest")

		// A leader that loses its lock rejoins the queue, and leads again when its successor stops.
		const leading = `leading with fence \d+`
		first := h.start(h.env, binary, "leader")
		first.expect(leading)
		second := h.start(h.env, binary, "leader")
		h.awaitWaiters("outbox", 1)
		must(h.client.ForceRelease(h.Context(), "outbox"))
		second.expect(leading)
		second.signal(syscall.SIGTERM)
		second.exits()
		first.expect(leading)
	})
}
