//go:build linux

package clients_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// The example runs beside peer dev with the commands of its README, first by round robin and then by
// key. The second run meets the instance that the first has killed.
func TestDispatcherExampleAppliesEachTaskOnce(t *testing.T) {
	inEach(t, []string{"go", "python"}, func(h *host) {
		_, socket := h.startDevWithSocket()
		h.env = []string{"PEER_HTTP_ADDR=unix://" + socket, "PYTHONDONTWRITEBYTECODE=1"}
		readme := string(must(os.ReadFile("../../cmd/peer/examples/dispatcher/README.md")))
		pattern := map[string]string{"go": `(?m)^go run .*dispatcher$`, "python": `(?m)^PYTHONPATH=.*`}[h.language]
		command := regexp.MustCompile(pattern).FindString(readme)

		roundRobin := h.runDispatcher(command)
		for _, first := range []int{1, 4} {
			batch := map[string]bool{roundRobin[first]: true, roundRobin[first+1]: true, roundRobin[first+2]: true}
			if len(batch) != 3 {
				h.Errorf("tasks %d to %d went to %v, want three different workers", first, first+2, batch)
			}
		}

		byKey := h.runDispatcher(command + " --by-key")
		killed := byKey[7]
		for task := 4; task <= 12; task++ {
			owner := byKey[(task-1)%3+1] // the worker of the same customer's first task
			mayMove := owner == killed && task > 7
			if byKey[task] != owner && !mayMove {
				h.Errorf("task %d went to %s, want its customer's worker %s", task, byKey[task], owner)
			}
		}

		// The two surviving workers have closed their announcements.
		client := must(api.NewClient(socket))
		defer client.Close()
		h.await("no worker is in rotation", func() bool {
			_, err := client.Next(h.Context(), api.NextQuery{Service: "dispatcher-demo"})
			return err != nil
		})
	})
}

// peer dev suggests the example first, with a command that reaches this very cluster.
func TestDevSuggestsTheDispatcherFirst(t *testing.T) {
	inEach(t, []string{"go"}, func(h *host) {
		dev, _ := h.startDevWithSocket()
		for line := ""; !strings.HasPrefix(line, "Try "); {
			line = dev.expect(".*")
		}
		h.env = nil
		h.runDispatcher(dev.expect("", ".*go run ./cmd/peer/examples/dispatcher"))
	})
}

func TestDispatcherExampleHasAtMost100Lines(t *testing.T) {
	for _, name := range []string{"main.go", "dispatcher.py"} {
		source := must(os.ReadFile(filepath.Join("../../cmd/peer/examples/dispatcher", name)))
		if n := strings.Count(string(source), "\n"); n > 100 {
			t.Errorf("%s has %d lines, want at most 100", name, n)
		}
	}
}

// runDispatcher runs a shell command at the top of the clone, and checks the example's output. It
// returns the worker that applied each task.
func (h *host) runDispatcher(command string) (workerOf map[int]string) {
	h.Helper()
	h.runTool("sh", "-c", `cd "$0"; `+command+` >"$1"`, testenv.ModuleRoot(), h.path("output"))
	output := string(must(os.ReadFile(h.path("output"))))
	workerOf = map[int]string{}
	applications := regexp.MustCompile(`(?m)^(\S+) applies task (\d+) for \w+; the total is (\d+)$`).FindAllStringSubmatch(output, -1)
	for i, match := range applications {
		workerOf[must(strconv.Atoi(match[2]))] = match[1]
		if match[3] != strconv.Itoa(i+1) {
			h.Errorf("%q is update number %d, so two workers held the lock at once", match[0], i+1)
		}
	}
	_, afterKill, killed := strings.Cut(output, "\n"+workerOf[7]+" is killed")
	retried := strings.Contains(afterKill, "skips the retry of task 7,") && !strings.Contains(afterKill, workerOf[7])
	allOnce := len(applications) == 12 && len(workerOf) == 12 && strings.HasSuffix(output, "12 tasks sent: 0 lost, 0 applied twice\n")
	if !killed || !retried || !allOnce {
		h.Fatalf("%s printed this, want 12 tasks applied once, and task 7 retried after its worker is killed:\n%s", command, output)
	}
	return workerOf
}
