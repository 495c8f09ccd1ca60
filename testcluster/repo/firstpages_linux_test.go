package repo_test

import (
	"debug/elf"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/slow"
)

// A step is something that the reader of a page types on one machine.
type step struct {
	machine string
	input   string
	output  string // as the page shows it
	checked bool   // the page shows the whole output
}

// prompt matches the start of a command in a console block, and names its host.
var prompt = regexp.MustCompile(`(?m)^(host-\w)\$ `)

// fileComment matches the first line of a program, which names the file to save it in.
var fileComment = regexp.MustCompile(`^(?:#|//) (\w+\.\w+)\n`)

// steps returns the commands that a page tells its reader to type. An sh block runs on the
// workstation, unless its first line is "# on each host", "# on HOST" or "# on HOST and HOST". In a
// console block, each prompt names the host. A python, js or go block is saved in the workstation's
// current directory.
func steps(t *testing.T, page string) (all []step) {
	t.Helper()
	for _, b := range codeBlocks(t, page) {
		switch b.language {
		case "sh":
			for _, machine := range machinesOf(b.text) {
				all = append(all, step{machine: machine, input: strings.TrimSpace(b.text)})
			}
		case "console":
			prompts := prompt.FindAllStringSubmatch(b.text, -1)
			parts := prompt.Split(b.text, -1)
			if parts[0] != "" {
				t.Fatalf("%s: a block of console must begin with a prompt such as host-a$:\n%s", page, b.text)
			}
			for i, part := range parts[1:] {
				input, output, _ := strings.Cut(part, "\n")
				all = append(all, step{machine: prompts[i][1], input: input, output: output, checked: true})
			}
		case "python", "js", "go":
			file := fileComment.FindStringSubmatch(b.text)
			if file == nil {
				t.Fatalf("%s: a program must begin with a comment that names its file:\n%s", page, b.text)
			}
			all = append(all, step{machine: workstation, input: fmt.Sprintf("cat >%s <<'END'\n%sEND", file[1], b.text)})
		case "text":
		default:
			t.Fatalf("%s has a block of %q, which no test runs; use sh, console, python, js, go or text", page, b.language)
		}
	}
	return all
}

func machinesOf(script string) []string {
	first, _, _ := strings.Cut(script, "\n")
	switch where, named := strings.CutPrefix(first, "# on "); {
	case !named:
		return []string{workstation}
	case where == "each host":
		return hostNames
	default:
		return strings.Split(where, " and ")
	}
}

// TestIntroDocsRun runs each code block in the README once, exactly as written. It uses three fresh
// hosts and a workstation that has only the source code. With -v it prints the transcript. The
// manual's first page needs systemd, so .ci/scenario-hosts runs that.
func TestIntroDocsRun(t *testing.T) {
	slow.Test(t)
	t.Run("README", func(t *testing.T) {
		t.Parallel()
		inNamespaces(t, func(lan *lan) {
			var output strings.Builder
			for _, s := range steps(t, "README.md") {
				output.WriteString(follow(t, lan, s))
			}
			checkBasicJob(t, lan)
			if want := "12 tasks sent: 0 lost, 0 applied twice"; !strings.Contains(output.String(), want) {
				t.Errorf("the example did not print %q", want)
			}
			checkClientPrograms(t, output.String())
			checkGoProgram(t, lan, readText(t, "cmd/peer/examples/embedded/main.go"))
		})
	})
}

// follow runs one step and waits for it to take effect, as a reader would. It returns the output.
func follow(t *testing.T, lan *lan, s step) string {
	t.Helper()
	machine := lan.machines[s.machine]
	if machine == nil {
		t.Fatalf("there is no machine called %q for\n%s", s.machine, s.input)
	}
	if dev, rest, _ := strings.Cut(s.input, "\n"); strings.HasPrefix(rest, "go test ./...") { // skip go test, which would recurse
		fmt.Printf("%s$ %s\n", s.machine, dev)
		t.Cleanup(machine.foreground(t, dev)) // it may have to compile everything
		machine.awaitFor(t, 10*time.Minute, `curl -fs http://127.0.0.1:7980/v1/status | jq -e '.verdict.ok and .locks.backend.up'`)
		return ""
	}
	output := machine.run(t, s.input)
	fmt.Printf("%s$ %s\n%s", s.machine, s.input, output)
	if s.checked && stableOutput(output) != stableOutput(s.output) {
		t.Fatalf("the output above differs from the page, which shows\n%s", s.output)
	}

	switch {
	case strings.Contains(s.input, "peer agent "):
		machine.hasAgent = true
		machine.await(t, "peer health")
	case strings.HasPrefix(s.input, "kill "):
		machine.hasAgent = false
	case strings.HasPrefix(s.input, "peer lock ") && strings.HasSuffix(s.input, "&"):
		machine.await(t, "peer locks -o json | jq -e '.locks | length == 1'")
	}
	awaitMembers(t, lan)
	return output
}

// checkClientPrograms asserts that the Python and Node programs have each called the sample
// service and held the lock.
func checkClientPrograms(t *testing.T, output string) {
	t.Helper()
	result := regexp.MustCompile(`(?m)^dev-shards/\d+ on .*\n+writing with fence \d+$`)
	if got := result.FindAllString(output, -1); len(got) != 2 {
		t.Errorf("want a response and a fence from each of two programs, got %q", got)
	}
}

// awaitMembers waits until each agent has exactly the running agents in rotation.
func awaitMembers(t *testing.T, lan *lan) {
	t.Helper()
	running := slices.DeleteFunc(slices.Clone(hostNames), func(name string) bool { return !lan.machines[name].hasAgent })
	if len(running) < 2 {
		return // an agent with seeds selects nobody until it has joined
	}
	const eligible = `curl -fs http://127.0.0.1:7980/v1/status | jq -e '.selector.eligible == %d'`
	for _, name := range running {
		lan.machines[name].await(t, fmt.Sprintf(eligible, len(running)))
	}
}

// checkBasicJob checks the result of following the README: a static binary, and three healthy
// hosts that each pick every member, take a lock, and persist their state.
func checkBasicJob(t *testing.T, lan *lan) {
	t.Helper()
	binary, err := elf.Open(filepath.Join(lan.dir, workstation, "peer"))
	if err != nil {
		t.Fatal(err)
	}
	defer binary.Close()
	if slices.ContainsFunc(binary.Progs, func(p *elf.Prog) bool { return p.Type == elf.PT_INTERP }) {
		t.Error("the binary is not static")
	}
	for _, name := range hostNames {
		host := lan.machines[name]
		picked := strings.Fields(host.run(t, "peer lock check -- sh -c 'peer next; peer next; peer next' | sort"))
		if !slices.Equal(picked, hostNames) {
			t.Errorf("%s picks %q, want each host once", name, picked)
		}
		host.run(t, "peer status")
		host.run(t, "peer tags -o json | jq -e .kept")
	}
}

// varying matches what differs between two runs: times, durations, a round trip time that is not known
// yet, and process IDs.
var varying = regexp.MustCompile(`~?\d{4}-\d\d-\d\d \d\d:\d\d:\d\d( \S+;)?|\b(\d[\d.]*(µs|ms|s|m))+\b|\B-\B|pid \d+`)

func stableOutput(output string) string {
	return strings.Join(strings.Fields(varying.ReplaceAllString(output, "_")), " ")
}
