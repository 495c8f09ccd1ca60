//go:build linux

package commandtest

import (
	"strings"
	"testing"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

func TestErrorOnAnotherRedisSaysHowToTurnOffTheHostsMajority(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	const fix = "PEER_REDIS_MAJORITY_OF=0"
	for name, r := range map[string]*testredis.Server{"no replicas": testredis.Start(t), "no replication id": testredis.StartEmbedded(t)} {
		url := "redis://" + r.Addr()
		lock := func(hostsURL, env string, flags ...string) (code int, stderr string) {
			p := peerLock(t, nil, append(flags, "--wait=0", "--ttl=2s", "demo", "--", "true")...)
			config := putFile(t, t.TempDir(), "peer.yaml", "redis: {majority_of: 3, url: '"+hostsURL+"'}")
			p.Env = append(p.Env, "PEER_CONFIG="+config, "PEER_HTTP_ADDR=", env)
			return p.run(), p.errOut.String()
		}
		const elsewhere = "redis://127.0.0.1:1"
		if code, stderr := lock(elsewhere, "PEER_REDIS_URL=", "--redis", url); code != 69 || !strings.Contains(stderr, fix) {
			t.Errorf("%s, by flag: status %d, %q; want 69 and %s", name, code, stderr, fix)
		}
		if code, stderr := lock(elsewhere, "PEER_REDIS_URL="+url); code != 69 || !strings.Contains(stderr, fix) {
			t.Errorf("%s, by variable: status %d, %q; want 69 and %s", name, code, stderr, fix)
		}
		if code, stderr := lock(elsewhere, fix, "--redis", url); code != 0 {
			t.Errorf("%s, with the fix: status %d, %q; want 0", name, code, stderr)
		}
		// On the host's own Redis, that advice would allow two holders.
		if code, stderr := lock(url, "PEER_REDIS_URL="); code != 69 || strings.Contains(stderr, fix) {
			t.Errorf("%s, from the file: status %d, %q; want 69 without %s", name, code, stderr, fix)
		}
	}
}

// A new Redis pauses a job for its time to live. Only a terminal is told why.
func TestJobExplainsThePauseAtATerminalButNotToCron(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	r := testredis.StartUnused(t)
	s := openShell(t, r)
	s.enter("PEER_REDIS_MAJORITY_OF=1 peer job --at-least 1m nightly -- true\n")
	s.expect("locks are paused for another")
	s.enter(keyInterrupt)
	s.expect("$ ")

	cron := peerLock(t, r, "--ttl=3s", "--at-least=1s", "hourly", "--", "true")
	cron.Args[1] = "job"
	cron.Env = append(cron.Env, "PEER_REDIS_MAJORITY_OF=1", "PEER_REDIS_PREFIX=other:")
	if code := cron.run(); code != 0 || cron.errOut.String() != "" {
		t.Errorf("under cron: status %d, stderr %q; want 0 and no output", code, cron.errOut.String())
	}
}
