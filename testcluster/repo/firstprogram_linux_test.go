package repo_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// runsPerHost gives 60 runs in total. The chance that a given host is never the first pick is 3 in
// 10^11.
const runsPerHost = 20

// checkGoProgram builds the embedding example in a module of its own, and runs it on all hosts at
// once, beside their agents.
func checkGoProgram(t *testing.T, lan *lan, program string) {
	t.Helper()
	buildInOwnModule(t, lan, program)

	// While another process has the lock, all runs wait, and none of them is in rotation.
	first := lan.machines[hostNames[0]]
	first.run(t, "peer lock deploy -- sh -c 'touch held; until [ -e go ]; do sleep 0.1; done' &")
	first.await(t, "test -e held")
	for _, name := range hostNames {
		lan.machines[name].run(t, fmt.Sprintf("for run in $(seq %d); do ../app/app || echo failed; done >>../tasks 2>&1 &", runsPerHost))
	}
	first.await(t, "{ cat ../tasks; peer locks -o json | jq -e '.locks[0].waiters | length == 3'; }")
	first.run(t, "test ! -s ../tasks")
	awaitMembers(t, lan)
	first.run(t, "touch go")
	for _, name := range hostNames {
		lan.machines[name].run(t, "wait $!")
	}

	checkTasks(t, readText(t, filepath.Join(lan.dir, "tasks")))
	for _, name := range hostNames {
		host := lan.machines[name]
		host.await(t, `peer members -o json | jq -e '[.members[] | select(.state != "left")] | length == 3'`)
		fmt.Printf("%s after the Go program: %s", name, host.run(t, "peer status >status; head -n 1 status"))
	}
}

// buildInOwnModule builds the program as app/app. The lan has no module proxy, so the build reuses
// the clone's go.sum.
func buildInOwnModule(t *testing.T, lan *lan, program string) {
	t.Helper()
	builder := lan.machines[workstation]
	builder.run(t, "cd ../"+workstation) // the README's steps end outside the clone
	builder.run(t, "mkdir ../app; cp go.sum ../app")
	if err := os.WriteFile(filepath.Join(lan.dir, "app", "main.go"), []byte(program), 0o600); err != nil {
		t.Fatal(err)
	}
	builder.run(t, `sed 's|^module .*|module example.com/app|' go.mod >../app/go.mod
		go -C ../app mod edit -require github.com/peerhq/peer@v0.0.0 -replace github.com/peerhq/peer="$PWD"
		GOPROXY=off go -C ../app build -ldflags=-s -o app .`)
}

// checkTasks checks that no two runs overlapped, that each run cycled through the hosts twice, and
// that every host was the first pick of some run.
func checkTasks(t *testing.T, output string) {
	t.Helper()
	const tasksPerRun = 6
	lines := strings.Split(strings.TrimSpace(output), "\n")
	if len(lines) != len(hostNames)*runsPerHost*tasksPerRun {
		t.Fatalf("got %d lines, want one for each task:\n%s", len(lines), output)
	}
	firstPicks := map[string]int{}
	for run := range slices.Chunk(lines, tasksPerRun) {
		var picks []string
		for i, line := range run {
			picks = append(picks, strings.TrimPrefix(line, fmt.Sprintf("task %d goes to ", i+1)))
		}
		round := picks[:len(hostNames)]
		if !slices.Equal(slices.Sorted(slices.Values(round)), hostNames) || !slices.Equal(picks[len(round):], round) {
			t.Errorf("the program printed %q, want tasks 1 to 6 assigned to the hosts in round-robin order", run)
		}
		firstPicks[picks[0]]++
	}
	fmt.Println("first picks of the Go program:", firstPicks)
	if len(firstPicks) != len(hostNames) {
		t.Errorf("first picks per host = %v, want every host picked first at least once", firstPicks)
	}
}
