package repo_test

import (
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/slow"
)

// setUpReaper starts an agent, and gives each form of the example a directory with an action that logs its calls.
const setUpReaper = `
	source=$(realpath ../workstation)
	export PATH=$source/bin:$PATH PEER_CONFIG=/dev/null PYTHONPATH=$source/agent/api/python
	cp -p "$source/gossip.key" .
	peer agent --encrypt-file gossip.key --join 10.0.0.1 --redis redis://redis.lan >>peer.log 2>&1 &
	for form in shell python; do
		cp -r "$source/cmd/peer/examples/reaper" $form
		printf '#!/bin/sh\necho "%s on %s reaps $1" >>%s/reaped\n' $form $HOST "$source" >$form/reap
		chmod +x $form/reap
	done`

// In both forms of the example, the leader loses the other hosts but keeps Redis. It must reap nobody, and
// another host must reap it, once.
func TestReaperActsOnceAndOnlyWithAMajority(t *testing.T) {
	slow.Full(t)
	inNamespaces(t, func(lan *lan) {
		readme := codeBlocks(t, "cmd/peer/examples/reaper/README.md")
		if len(readme) != 3 {
			t.Fatalf("the README has %d blocks, want the action and the two commands", len(readme))
		}
		// The two forms run side by side, so they need different elections.
		shellForm := strings.Replace(strings.TrimSpace(readme[1].text), "--restart reaper", "--restart shell-reaper", 1)
		campaign := "(cd shell; " + shellForm + ") >>peer.log 2>&1 &\n(cd python; " + strings.TrimSpace(readme[2].text) + ") >>peer.log 2>&1 &"

		workstation := lan.machines[workstation]
		workstation.run(t, "mkdir -p bin; touch reaped; go build -o bin/peer ./cmd/peer; bin/peer keygen -o gossip.key")
		for _, name := range hostNames {
			lan.machines[name].run(t, setUpReaper)
		}
		a, b, c := lan.machines["host-a"], lan.machines["host-b"], lan.machines["host-c"]
		a.await(t, `[ "$(peer members --state alive -o name | wc -l)" = 3 ]`)
		a.run(t, campaign)
		a.await(t, `peer locks -o json | jq -e '[.locks[] | select(.name | IN("reaper", "shell-reaper")) | .holder.node] == ["host-a", "host-a"]'`)
		b.run(t, campaign)
		c.run(t, campaign)

		a.run(t, "ip route add blackhole 10.0.0.2; ip route add blackhole 10.0.0.3")
		b.await(t, "peer members --state failed host-a")
		if early := workstation.run(t, "sleep 15; cat reaped"); early != "" {
			t.Errorf("15 s after the failure, the log has %q, want no action yet", early)
		}
		workstation.awaitFor(t, 2*time.Minute, "grep shell reaped; grep python reaped")
		got := workstation.run(t, "sleep 12; sed 's/on host-[bc] //' reaped | sort") // two more rounds
		if want := "python reaps host-a\nshell reaps host-a\n"; got != want {
			t.Errorf("the actions were\n%swant\n%s", got, want)
		}
		b.run(t, "peer members --state failed host-a") // the alert continues
	})
}
