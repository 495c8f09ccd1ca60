//go:build linux

package commandtest

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// Only the agent can confirm PEER_REDIS_PREFIX, so a candidate that starts before its agent waits.
func TestElectWithAPrefixWaitsForTheAgent(t *testing.T) {
	t.Parallel()
	socket := emptyFile(t) // refuses connections, as the socket of a dead agent does
	config := filepath.Join(t.TempDir(), "peer.yaml")
	if err := os.WriteFile(config, []byte("http: {socket: "+socket+"}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	elect := peerLock(t, nil)
	elect.Args = []string{"peer", "elect", "--restart", "office", "--", "true"}
	elect.Env = append(elect.Env, "PEER_HTTP_ADDR=", "PEER_CONFIG="+config, "PEER_REDIS_PREFIX=peer:")
	elect.start()
	testenv.Eventually(t, "elect has tried", elect.stderrContains("waiting for the agent"))

	if err := os.Symlink(startLockAgent(t, testredis.StartAny(t)), socket+".new"); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(socket+".new", socket); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "the candidate is elected", elect.stderrContains("elected office"))
}

func TestLockWithoutATimeLimitWaitsForTheAgentToStart(t *testing.T) {
	t.Parallel()
	socket := filepath.Join(filepath.Dir(emptyFile(t)), "s")
	lock := peerLock(t, nil, "demo", "--", "true").viaAgent("unix://" + socket).start()
	testenv.Eventually(t, "peer lock has tried", lock.stderrContains("for the agent to start"))
	if err := os.Symlink(startLockAgent(t, testredis.StartAny(t)), socket); err != nil {
		t.Fatal(err)
	}
	if code := lock.code(); code != 0 {
		t.Errorf("exit status %d, want 0: %s", code, &lock.errOut)
	}
}
