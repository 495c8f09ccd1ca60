package redisadmin_test

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/redisadmin"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/testcluster/redishosts"
)

func TestSetupRefusesARedisInUseAndThenAdoptsIt(t *testing.T) {
	slow.Test(t)
	c := startHosts(t)
	c.do(c.a, redishosts.Redis, "SET", "order", "17")
	before := c.configuration()
	if out := c.peer(c.a, exit.Refused, "redis", "setup"); !strings.Contains(out, "--adopt") {
		t.Errorf("the refusal is %q, want it to name --adopt", out)
	}
	if out := c.peer(c.a, 0, "redis", "setup", "--adopt", "--dry-run"); !strings.Contains(out, "would require and use the password") {
		t.Errorf("the dry run printed %q, want the changes", out)
	}
	if _, err := c.a.DoWith("", redishosts.Redis, "GET", "order"); err != nil || c.configuration() != before {
		t.Fatalf("after a refusal and a dry run, GET without a password = %v, and the files changed: %v", err, c.configuration() != before)
	}

	var wg sync.WaitGroup
	for _, h := range c.Hosts {
		wg.Go(func() { c.twice(h, "redis", "setup", "--adopt") })
	}
	wg.Wait()
	if primary := c.wantHealthy(); primary != c.a {
		t.Errorf("the primary is on %s, want it on a", primary.Name)
	}
	var result redisadmin.Result
	out := c.peer(c.b, 0, "redis", "setup", "-o", "json")
	_, body, _ := strings.Cut(out, "{") // it may still have waited for the Sentinels
	if err := json.Unmarshal([]byte("{"+body), &result); err != nil || result.Changed || result.Primary != c.a.IP+":6379" {
		t.Errorf("a further run printed %s (%v), want no change, and the primary", out, err)
	}
}

// The host also loses power at each interruption.
func TestSetupCanBeInterruptedAfterEachChange(t *testing.T) {
	slow.Full(t)
	c := startHosts(t)
	c.do(c.a, redishosts.Redis, "SET", "order", "17")
	c.do(c.a, redishosts.Redis, "SAVE")
	setup := func(ctx context.Context, admin redisadmin.Admin) (redisadmin.Result, error) {
		return admin.Setup(ctx, true)
	}
	for _, h := range c.Hosts {
		isFirstAttempt := true
		changes := c.stepThrough(h, setup, func() {
			if conn, err := h.Dial(t.Context(), "tcp", h.IP+":6379"); err == nil {
				conn.Close()
				c.wantRefused(h, "")
			}
			// The append-only file is turned on by one change, and saved by the next.
			settings := fmt.Sprint(c.do(h, redishosts.Redis, "CONFIG", "GET", "append*"))
			if strings.Contains(settings, "appendonly yes") && strings.Contains(settings, "everysec") {
				if !isFirstAttempt {
					return
				}
				isFirstAttempt = false
			}
			h.Crash()
			h.Boot()
		})
		if changes < 7 {
			t.Errorf("the setup of %s took %d changes, want at least 7", h.Name, changes)
		}
	}
	c.wantHealthy()
}

func TestSetupReplacesThePrimarysHostAndIgnoresAFourth(t *testing.T) {
	slow.Full(t)
	c := startCluster(t)
	c.wantHealthy()
	d := c.AddHost("d")
	c.reinstall(d, redishosts.Password)
	c.peer(d, exit.Refused, "redis", "setup")
	d.Crash()
	c.peer(d, 0, "redis", "setup")

	c.reinstall(c.a, redishosts.Password) // before Sentinel has noticed
	c.peer(c.a, 0, "redis", "setup")
	if primary := c.wantHealthy(); primary == c.a {
		t.Error("the empty host has become the primary")
	}
}

func TestPasswordCanBeInterruptedAfterEachChange(t *testing.T) {
	slow.Full(t)
	c := startCluster(t)
	finish := c.hold(c.c)
	reconnect := func() { // each link must be able to log in again
		for _, h := range c.Hosts {
			c.do(h, redishosts.Redis, "CLIENT", "KILL", "TYPE", "replica")
		}
		c.wantHealthy()
	}
	added := c.stepThrough(c.b, func(ctx context.Context, admin redisadmin.Admin) (redisadmin.Result, error) {
		return admin.AddPassword(ctx, "second", "new.key")
	}, reconnect)
	c.peer(c.b, exit.Refused, "redis", "password", "--finish")
	for _, h := range c.Hosts {
		h.Write("redis.key", "second\n")
	}
	finished := c.stepThrough(c.c, func(ctx context.Context, admin redisadmin.Admin) (redisadmin.Result, error) {
		return admin.FinishPassword(ctx)
	}, reconnect)
	if added != 12 || finished != 6 {
		t.Errorf("the phases took %d and %d changes, want 12 and 6", added, finished)
	}
	finish()

	c.rebootAll()
	c.wantHealthy()
	for _, h := range c.Hosts {
		c.wantRefused(h, redishosts.Password)
	}
	c.reinstall(c.c, "second")
	c.peer(c.c, 0, "redis", "setup")
	c.wantHealthy().Crash()
	c.peer(c.c, 0, "lock", "--ttl", "5s", "--wait", "2m", "--connect-wait", "2m", "deploy", "--", "true")
}

// Only the servers' password was changed by hand, and the Sentinels' is in a file of its own.
func TestPasswordRepairsSentinelsOnAnOlderPassword(t *testing.T) {
	slow.Full(t)
	c := startCluster(t)
	for _, h := range c.Hosts {
		c.do(h, redishosts.Sentinel, "SENTINEL", "SET", redishosts.Name, "auth-pass", "second")
		c.do(h, redishosts.Redis, "CONFIG", "SET", "masterauth", "second")
		c.do(h, redishosts.Redis, "CONFIG", "SET", "requirepass", "second")
		h.Write("redis.key", "second\n")
	}
	c.peer(c.b, exit.Refused, "redis", "password", "--add", c.b.Path("redis.key"))
	c.b.Write("sentinel.key", redishosts.Password)
	add := c.b.Peer("redis", "password", "--add", c.b.Path("redis.key"))
	add.Env = append(add.Env, "PEER_REDIS_SENTINEL_PASSWORD_FILE="+c.b.Path("sentinel.key"))
	if out, err := add.CombinedOutput(); err != nil {
		t.Fatalf("--add with the Sentinels' password: %v\n%s", err, out)
	}
	c.twice(c.a, "redis", "password", "--finish")
	c.wantHealthy()
	for _, h := range c.Hosts {
		c.wantRefused(h, redishosts.Password)
	}
	c.a.Write("new.key", "third\n")
	c.twice(c.a, "redis", "password", "--add", c.a.Path("new.key"))
	c.wantHealthy()
}

func TestSwitchKeepsLocksIfRunTwiceOrInterrupted(t *testing.T) {
	slow.Full(t)
	pause := []any{"CLIENT", "PAUSE", 30000, "WRITE"}
	for name, run := range map[string]func(c *cluster){
		"twice at once": func(c *cluster) { c.twice(c.a, "redis", "switch") },
		"killed after the pause": func(c *cluster) {
			c.do(c.a, redishosts.Redis, pause...)
			c.peer(c.a, 0, "redis", "switch")
		},
		"killed after the failover began": func(c *cluster) {
			c.do(c.a, redishosts.Redis, pause...)
			c.do(c.a, redishosts.Sentinel, "SENTINEL", "FAILOVER", redishosts.Name)
			c.peer(c.a, 0, "redis", "switch")
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := startCluster(t)
			finish := c.hold(c.c)
			if out := c.peer(c.b, 0, "redis", "switch"); !strings.Contains(out, "Nothing needs to change") {
				t.Errorf("on a replica's host, the switch printed %q, want no change", out)
			}
			run(c)
			if !strings.Contains(c.a.Info(redishosts.Redis), "master_link_status:up") {
				t.Error("after the switch, a is no connected replica")
			}
			finish()
			c.a.Crash()
			c.a.Boot()
			if info := c.a.Info(redishosts.Redis); !strings.Contains(info, "role:slave") {
				t.Error("a has restarted as a primary")
			}
			c.wantHealthy()
			if view := fmt.Sprint(c.do(c.b, redishosts.Sentinel, "SENTINEL", "MASTER", redishosts.Name)); !strings.Contains(view, "config-epoch 1 ") {
				t.Errorf("the Sentinel reports %s, want exactly one failover", view)
			}
		})
	}
}

func TestSwitchChecksTheUsersRightsBeforeThePause(t *testing.T) {
	slow.Full(t)
	c := startCluster(t)
	for _, h := range c.Hosts {
		c.do(h, redishosts.Redis, "ACL", "SETUSER", "peer", "on", ">"+redishosts.Password, "~*", "+@all", "-replicaof")
	}
	asPeer := func(h *host) (string, error) {
		cmd := h.Peer("redis", "switch")
		cmd.Env = append(cmd.Env, "PEER_REDIS_USERNAME=peer")
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	if out, err := asPeer(c.a); err == nil || !strings.Contains(out, "REPLICAOF") || !strings.Contains(out, "PEER_REDIS_USERNAME") {
		t.Errorf("the switch returned %v: %s; want a refusal with the command and the fix", err, out)
	}
	if out, err := asPeer(c.b); err != nil {
		t.Errorf("on a replica's host, the switch returned %v: %s; want success", err, out)
	}
	if _, err := c.a.Do(redishosts.Redis, "SET", "written", "yes"); err != nil {
		t.Errorf("a write after the refusal = %v, want nil", err)
	}
}

// move turns h off, and gives it a new address, also in every host's URL.
func (c *cluster) move(h *host) {
	oldURL := c.URL()
	h.Crash()
	h.Machine = c.AddMachine()
	for _, other := range c.Hosts {
		settings, err := os.ReadFile(other.Path("peer.yaml"))
		if err != nil {
			c.t.Fatal(err)
		}
		other.Write("peer.yaml", strings.Replace(string(settings), oldURL, c.URL(), 1))
	}
}

// These are the steps of "Change a host's address" in the manual.
func TestSetupAfterAChangeOfAddresses(t *testing.T) {
	slow.Full(t)
	repair := func(c *cluster, primary *host, statusBefore int) {
		if out := c.peer(c.a, statusBefore, "redis", "setup", "--wait", "20s"); !strings.Contains(out, "Change a host's address") {
			c.t.Errorf("before the repair, setup printed %q, want it to name the steps", out)
		}
		for _, h := range c.Hosts {
			c.do(h, redishosts.Sentinel, "SENTINEL", "REMOVE", redishosts.Name)
		}
		for _, h := range c.Hosts {
			if h != primary {
				c.do(h, redishosts.Redis, "REPLICAOF", primary.IP, redishosts.Redis)
				c.do(h, redishosts.Redis, "CONFIG", "REWRITE")
			}
		}
		c.await("the replicas have synced", func() bool { return strings.Count(primary.Info(redishosts.Redis), "state=online") == 2 })
		c.SetUp()
		if got := c.wantHealthy(); got != primary {
			c.t.Errorf("the primary is on %s, want it on %s", got.Name, primary.Name)
		}
	}
	t.Run("a replaced primary", func(t *testing.T) {
		c := startCluster(t)
		c.wantHealthy()
		c.move(c.a)
		var primary *host
		c.await("both Sentinels name a successor", func() bool {
			for _, primary = range c.Hosts[1:] {
				view := "status=ok,address=" + primary.IP + ":"
				if strings.Contains(c.b.Info(redishosts.Sentinel), view) && strings.Contains(c.c.Info(redishosts.Sentinel), view) {
					return true
				}
			}
			return false
		})
		c.a.Boot()
		repair(c, primary, exit.Refused)
	})
	t.Run("all hosts", func(t *testing.T) {
		c := startCluster(t)
		c.wantHealthy()
		for _, h := range c.Hosts {
			c.move(h)
		}
		for _, h := range c.Hosts {
			h.Boot()
		}
		repair(c, c.a, exit.Timeout)
	})
}

// This test needs Redis 7 or later.
func TestSwitchSparesLocksThePause(t *testing.T) {
	slow.Test(t)
	c := startCluster(t)
	c.wantHealthy()
	for _, h := range c.Hosts {
		c.do(h, redishosts.Redis, "CONFIG", "SET", "repl-ping-replica-period", "1") // so that one would fall into the switch
	}
	c.peer(c.c, 0, "lock", "--ttl", "2s", "--wait", "2m", "--connect-wait", "2m", "first", "--", "true")
	c.ageTerm(c.a)

	if out := c.peer(c.a, 0, "redis", "switch", "--until-safe"); strings.Contains(out, "warning") || strings.Contains(out, "start that server") {
		t.Errorf("the switch printed %q, want no warning and no advice", out)
	}
	c.peer(c.c, 0, "lock", "--ttl", "1h", "--wait", "0", "second", "--", "true")
	if period := fmt.Sprint(c.do(c.a, redishosts.Redis, "CONFIG", "GET", "repl-ping-replica-period")); period != "[repl-ping-replica-period 1]" {
		t.Errorf("after the switch, the old primary has %s, want a period of 1", period)
	}
	if files := c.configuration(); strings.Count(files, "repl-ping-replica-period 1\n") != 3 || strings.Count(files, "repl-diskless-sync-delay 2\n") != 3 {
		t.Errorf("the saved settings are\n%s\nwant a period of 1 and a sync delay of 2 on each host", files)
	}
}

// ageTerm makes the term on h a day older.
func (c *cluster) ageTerm(h *host) {
	record := c.do(h, redishosts.Redis, "GET", "peer:term").(string)
	fields := strings.Fields(record)
	older := fmt.Sprint(fields[0], " ", fields[1], " ", time.Now().Add(-24*time.Hour).UnixMilli())
	notes := strings.Replace(c.do(h, redishosts.Redis, "GET", "peer:term:notes").(string), record, older, 1)
	c.do(h, redishosts.Redis, "MSET", "peer:term", older, "peer:term:notes", notes)
}
