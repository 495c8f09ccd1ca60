//go:build linux

package commandtest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/peerhq/peer/testcluster/testenv"
)

// `peer drain --until-stopped` waits for a COMMAND that has received TERM but is slow to exit.
func TestDrainWaitsForCommand(t *testing.T) {
	e := newElectionCluster(t, "a", "b")
	const slowToStop = `cd "$0"; trap ': >stopping; until [ -e stop ]; do sleep 0.05; done; : >ended; exit' TERM
		: >runs; while :; do sleep 0.05; done`
	exists := func(name string) func() bool {
		return func() bool {
			_, err := os.Stat(filepath.Join(e.dir, name))
			return err == nil
		}
	}
	addr := "--addr=unix://" + e.agents["a"].Socket()
	peerElect(t, nil, addr, "--yield-on-drain", "--ttl=2m", "--grace=30s", "work", "--", "sh", "-c", slowToStop, e.dir).start()
	testenv.Eventually(t, "a leads", exists("runs"))
	e.startCandidate("b", "--yield-on-drain")
	e.runPeer("a", "drain")
	testenv.Eventually(t, "COMMAND has got TERM", exists("stopping"))
	code, _, said := runInProcess(t, nil, "drain", addr, "--until-stopped", "--wait=1ms")
	if code != 75 || !strings.Contains(said, "still running on a: work") {
		t.Errorf("peer drain while COMMAND stops: exit status %d, want 75 and a list of the jobs still running: %s", code, said)
	}
	if err := os.WriteFile(filepath.Join(e.dir, "stop"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	peerElect(t, nil, addr, "plain", "--", "sh", "-c", `: >"$0/leads"; exec sleep 600`, e.dir).start()
	testenv.Eventually(t, "a leader that ignores drains runs", exists("leads"))
	code, _, said = runInProcess(t, nil, "drain", addr, "--until-stopped", "--wait=1m")
	if code != 0 || !exists("ended")() || !strings.Contains(said, "a still holds plain:") {
		t.Errorf("peer drain: exit status %d, want 0 after COMMAND has exited, and a note that the lock \"plain\" is still held: %s", code, said)
	}
}
