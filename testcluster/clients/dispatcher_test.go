//go:build linux

package clients_test

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// The example runs beside peer dev with the commands of its README, first by round robin and then by key.
func TestDispatcherExampleAppliesEachTaskOnce(t *testing.T) {
	inEach(t, []string{"go", "python"}, func(h *host) {
		command, socket := h.prepareDispatcher()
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

		h.expectNoDispatcherLeft(socket)
	})
}

func TestDispatcherExampleRunsTwiceAtOnce(t *testing.T) {
	inEach(t, []string{"go", "python"}, func(h *host) {
		command, socket := h.prepareDispatcher()
		h.runTool("sh", "-c", `cd "$0"; `+command+` & `+command+` --by-key && wait $!`, testenv.ModuleRoot())
		h.expectNoDispatcherLeft(socket)
	})
}

// A hook in Python's start-up makes the workers write to another ledger.
func TestDispatcherExampleExitsWith1IfATaskIsLost(t *testing.T) {
	inEach(t, []string{"python"}, func(h *host) {
		command, _ := h.prepareDispatcher()
		h.write("sitecustomize.py", "import sys\nif '--work' in sys.argv:\n    sys.argv[-1] += '.lost'\n    open(sys.argv[-1], 'a').close()\n")
		command = strings.Replace(command, "PYTHONPATH=", `PYTHONPATH="$1":`, 1)
		h.runTool("sh", "-c", `cd "$0"; out=$(`+command+`); [ $? = 1 ] && echo "$out" | grep '12 lost'`, testenv.ModuleRoot(), h.dir)
	})
}

// Ctrl-C reaches the whole process group, just after the first task.
func TestDispatcherExampleEndsQuietlyOnCtrlC(t *testing.T) {
	inEach(t, []string{"go", "python"}, func(h *host) {
		command, socket := h.prepareDispatcher()
		cmd := exec.CommandContext(h.Context(), "sh", "-c", "exec env "+command)
		cmd.Dir = testenv.ModuleRoot()
		cmd.Env = append(testenv.CleanEnv(), h.env...)
		cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
		var stderr strings.Builder
		cmd.Stderr = &stderr
		stdout := bufio.NewReader(must(cmd.StdoutPipe()))
		must(cmd, cmd.Start())
		must(stdout.ReadString('\n'))
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGINT)
		must(io.ReadAll(stdout))
		_ = cmd.Wait()                                                    // it may have finished before the signal
		if strings.TrimSuffix(stderr.String(), "exit status 1\n") != "" { // go run prints the status
			h.Errorf("the example printed this on standard error, want nothing:\n%s", &stderr)
		}
		h.expectNoDispatcherLeft(socket)
	})
}

// prepareDispatcher starts peer dev, and returns its socket and the README's command for the example.
func (h *host) prepareDispatcher() (command, socket string) {
	_, socket = h.startDevWithSocket()
	h.env = []string{"PEER_HTTP_ADDR=unix://" + socket, "PYTHONDONTWRITEBYTECODE=1"}
	readme := string(must(os.ReadFile("../../cmd/peer/examples/dispatcher/README.md")))
	pattern := map[string]string{"go": `(?m)^go run .*dispatcher$`, "python": `(?m)^PYTHONPATH=.*`}[h.language]
	return regexp.MustCompile(pattern).FindString(readme), socket
}

// expectNoDispatcherLeft checks that no run has left an instance behind, which would count as an outage.
func (h *host) expectNoDispatcherLeft(socket string) {
	h.Helper()
	client := must(api.NewClient(socket))
	defer client.Close()
	for _, service := range must(client.Services(h.Context(), api.ServicesQuery{})).Services {
		if strings.HasPrefix(service.Name, "dispatcher") {
			h.Errorf("the example has left %+v, want no instance", service)
		}
	}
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

func TestDispatcherExampleHasAtMost110Lines(t *testing.T) {
	for _, name := range []string{"main.go", "dispatcher.py"} {
		source := must(os.ReadFile(filepath.Join("../../cmd/peer/examples/dispatcher", name)))
		if n := strings.Count(string(source), "\n"); n > 110 {
			t.Errorf("%s has %d lines, want at most 110", name, n)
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
