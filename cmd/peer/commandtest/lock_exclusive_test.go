//go:build linux

package commandtest

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// This test takes the real path through the first term, which most others skip.
func TestFirstLockInANewRedisOutlastsAShortWait(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	for _, wait := range []string{"0", "2600ms"} {
		for _, path := range []string{"direct", "agent"} {
			t.Run(path+"/"+wait, func(t *testing.T) {
				t.Parallel()
				r := testredis.StartUnused(t)
				p := peerLock(t, r, "--wait", wait, "demo", "--", "true")
				if path == "agent" {
					a := startAgent(t, "a", func(c *agent.Config) { c.Redis.URL = "redis://" + r.Addr() })
					p = peerLock(t, nil, "--addr", a.HTTPAddr(), "--wait", wait, "demo", "--", "true")
				}
				if code := p.run(); code != 0 || p.errOut.String() != "" {
					t.Errorf("status %d, stderr %q; want 0 and no output", code, p.errOut.String())
				}
			})
		}
	}
}

// The first term must leave the request enough time to hear that the replica is missing.
func TestFirstLockInANewRedisNamesAMissingReplica(t *testing.T) {
	slow.Full(t)
	p := peerLock(t, testredis.StartUnused(t), "--wait", "0", "--wait-replicas", "1", "demo", "--", "true")
	if code := p.run(); code != 69 || !strings.Contains(p.errOut.String(), "0 of 1 replicas") {
		t.Errorf("status %d, stderr %q; want 69 and the count of replicas", code, p.errOut.String())
	}
}

// The running agent allows two holders, as one of the last release does, and the settings on disk do not.
func TestValidateAndDoctorForeseeRefusedLocks(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	r := testredis.Start(t)
	url := "redis://" + r.Addr()
	a := startAgent(t, "a", func(c *agent.Config) { c.Redis = agent.RedisConfig{URL: url, AllowTwoHolders: true} })
	env := []string{"PEER_HTTP_ADDR=unix://" + a.Socket(), "PEER_REDIS_URL=" + url}
	check := func(when string, wantRefusal bool, more ...string) {
		t.Helper()
		code, _, stderr := runInProcess(t, append(more, env...), "config", "validate", "--strict")
		if strings.Contains(stderr, "+info") != wantRefusal || (code != 0) != wantRefusal {
			t.Errorf("%s, validate --strict exits with %d and prints %q; want a refusal: %v", when, code, stderr, wantRefusal)
		}
		_, codes, _ := runInProcess(t, append(more, env...), "doctor", "-o", "name")
		if strings.Contains(codes, "redis_permission") != wantRefusal {
			t.Errorf("%s, the doctor finds %q; want a refusal: %v", when, codes, wantRefusal)
		}
	}
	check("with all permissions", false)
	if out, err := exec.Command("redis-cli", "-e", "-u", url, "ACL", "SETUSER", "default", "-info").CombinedOutput(); err != nil {
		t.Fatalf("redis-cli: %v: %s", err, out)
	}
	check("without +info", true)
	check("with redis.allow_two_holders", false, "PEER_REDIS_ALLOW_TWO_HOLDERS=true")
}

func TestClusterURLIsValidButWarnsOfRefusedLocks(t *testing.T) {
	code, _, stderr := runInProcess(t, []string{"PEER_REDIS_URL=redis+cluster://127.0.0.1:1"}, "config", "validate")
	if code != 0 || !strings.Contains(stderr, "would refuse locks") || !strings.Contains(stderr, "redis.allow_two_holders") {
		t.Errorf("status %d, stderr %q; want 0 and a warning that names the setting", code, stderr)
	}
}

func TestDirectCommandIsRefusedOnAHostWithAnotherRedis(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	own, other := testredis.Start(t), testredis.Start(t)
	a := startAgent(t, "a", func(c *agent.Config) { c.Redis.URL = "redis://" + own.Addr() })
	startAgent(t, "b", func(c *agent.Config) {
		c.Redis.URL = "redis://" + other.Addr()
		c.Join = []string{a.GossipAddr()}
	})
	testenv.Eventually(t, "the agent has noticed the other Redis", func() bool { return a.Status(t.Context()).Locks.Backend.Differs != "" })
	lock := func(env ...string) *process {
		p := peerLock(t, own, "demo", "--", "true")
		p.Env = append(append(p.Env, "PEER_HTTP_ADDR=unix://"+a.Socket()), env...)
		return p
	}
	if p := lock(); p.run() != 69 || !strings.Contains(p.errOut.String(), "keep theirs elsewhere") {
		t.Errorf("status %d, stderr %q; want 69 and the reason", p.code(), p.errOut.String())
	}
	for _, env := range []string{"PEER_REDIS_ALLOW_TWO_HOLDERS=true", "PEER_REDIS_PREFIX=unrelated:"} {
		if p := lock(env); p.run() != 0 {
			t.Errorf("with %s: status %d, stderr %q; want 0", env, p.code(), p.errOut.String())
		}
	}
}

func TestSuspiciousRedisSettingIsAnError(t *testing.T) {
	for env, wantCode := range map[string]int{
		`PEER_REDIS_PREFIX="prod:"`:       78,
		"PEER_REDIS_PREFX=prod:":          78,
		"PEER_REDIS_DB=2":                 78,
		"PEER_REDIS_PREFIX=prod:":         0,
		"PEER_REDIS_SERVICE_HOST=1.2.3.4": 0, // Kubernetes sets it for a Service called peer-redis
		`PEER_CLUSTER="prod"`:             0,
		"PEER_HTTP_PORT=9000":             0,
	} {
		if code, _, stderr := runInProcess(t, []string{env}, "config", "validate"); code != wantCode {
			t.Errorf("with %s: status %d, stderr %q; want %d", env, code, stderr, wantCode)
		}
	}
}
