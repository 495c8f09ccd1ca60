package servertest_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

func (h *redisHost) stat(name string) string {
	return h.admin.InfoMap(h.t.Context(), "stats").Item("Stats", name)
}

// A withdrawingError is the error of a request that may still be in Redis.
type withdrawingError interface {
	error
	AwaitWithdrawal(context.Context)
}

// takeAndRelease returns the error of TryAcquire, or else that of Release.
func takeAndRelease(t *testing.T, c *lockclient.Client) error {
	l, err := c.TryAcquire(t.Context(), "free")
	// Redis may have granted a request before the client finds the pause. The client withdraws it in the
	// background, and a test that skips the pause must not overtake that.
	if u, ok := errors.AsType[*lockclient.UnavailableError](err); ok && u.Cause == lockclient.CauseNewPrimary {
		if failed, ok := errors.AsType[withdrawingError](err); ok {
			failed.AwaitWithdrawal(t.Context())
		}
	}
	if err != nil {
		return err
	}
	return l.Release(t.Context())
}

// A partition cuts off a, and then moves to its successor b. The third server is pointed back at a, which
// was never demoted and still has its id.
func TestMajorityPausesAFormerPrimaryThatReturns(t *testing.T) {
	forEachConnection(t, func(t *testing.T, d *trio, via connection) {
		a, b, c := d.hosts[0], d.hosts[1], d.hosts[2]
		former := a.localClient(via, outlastingTTL)
		a.skipPause()
		if err := takeAndRelease(t, former); err != nil {
			t.Fatal(err)
		}
		id := a.replicationID()

		d.net.Isolate(a.Host)
		b.promote()
		c.follow(b)
		successor := b.localClient(via, outlastingTTL)
		b.skipPause()
		held := holdEach(t, successor)

		d.net.Isolate(b.Host)
		d.net.Reconnect(a.Host)
		c.follow(a)
		for name, opts := range singleHolderLocks {
			var err error
			awaitServers(t, "the former primary stops counting on its lost replicas", func() bool {
				_, err = former.TryAcquire(t.Context(), name, opts...)
				return !errors.Is(err, lockclient.ErrNotReplicated)
			})
			wantCause(t, "a "+name+" that the successor has granted", err, lockclient.CauseNewPrimary)
			if !held[name].Valid() || a.replicationID() != id {
				t.Fatal("the successor's lease has ended, or the former primary has a new id, so the test proves nothing")
			}
		}
	})
}

// Nothing here lets another server lead, so no lock may be refused.
func TestMajorityDoesNotPauseForResyncsThatLeaveAReplica(t *testing.T) {
	forEachConnection(t, func(t *testing.T, d *trio, via connection) {
		a, b, c := d.hosts[0], d.hosts[1], d.hosts[2]
		client := a.localClient(via, outlastingTTL)
		a.skipPause()
		began := a.termBegan()
		for _, fault := range []struct {
			name     string
			cause    func()
			fullSync bool
		}{
			{"nothing", func() {}, false},
			{"the reboot of one replica", func() { b.restartEmpty(a) }, true},
			{"the reboot of the other", func() { c.restartEmpty(a) }, true},
			{"a break of both connections", func() { a.server.Do("CLIENT", "KILL", "TYPE", "replica") }, false},
			{"a backup", func() { backUp(t, a.server) }, true},
		} {
			before := a.stat("sync_full")
			fault.cause()
			a.awaitReplicas(2)
			if fullSync := a.stat("sync_full") != before; fullSync != fault.fullSync {
				t.Fatalf("after %s, a full sync has happened: %v, want %v", fault.name, fullSync, fault.fullSync)
			}
			if err := takeAndRelease(t, client); err != nil || !a.termBegan().Equal(began) {
				t.Fatalf("after %s, a free lock got %v in the term of %v, want nil in that of %v", fault.name, err, a.termBegan(), began)
			}
		}
	})
}

// The third server drops its connection whenever a snapshot begins, as a replica with a full disk does.
func TestMajorityOutlastsAReplicaThatNeverFinishesItsSync(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	for _, diskless := range []string{"no", "yes"} {
		t.Run("diskless "+diskless, func(t *testing.T) {
			t.Parallel()
			d := startTrio(t)
			a := d.hosts[0]
			a.server.Do("CONFIG", "SET", "repl-diskless-sync", diskless)
			client := a.localClient(connections[0], outlastingTTL)
			a.skipPause()
			held := holdEach(t, client)
			d.hosts[2].server.Kill()
			backUp(t, a.server)
			backUp(t, a.server)
			wantCause(t, "a free lock after two failed syncs", takeAndRelease(t, client), lockclient.CauseNewPrimary)

			a.skipPause()
			for round := range 3 {
				backUp(t, a.server)
				backUp(t, a.server)
				if err := takeAndRelease(t, client); err != nil {
					t.Fatalf("in round %d after the pause, a free lock got %v, want nil", round, err)
				}
			}
			if err := held["lock"].Renew(t.Context()); err != nil {
				t.Errorf("Renew of a lock from before the fault = %v, want nil", err)
			}
		})
	}
}

// The primary has a confirmed heartbeat when it is promoted again, as Sentinel does after a quick second
// failover. Both commands must be counted by every kind of server.
func TestMajorityDistrustsTheHeartbeatAfterAPromotion(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	d := startTrio(t)
	a := d.hosts[0]
	client := a.localClient(connections[0], outlastingTTL)
	a.skipPause()
	wantCause(t, "a free lock before the backups", takeAndRelease(t, client), granted)
	// A check of the term between these steps would rightly find each of them harmless.
	backUpTwiceAfter := func(promotion string) {
		a.server.Do("CLIENT", "PAUSE", time.Minute.Milliseconds(), "WRITE")
		if promotion != "" {
			a.server.Do(promotion, "NO", "ONE")
		}
		backUp(t, a.server)
		backUp(t, a.server)
		a.server.Do("CLIENT", "UNPAUSE")
	}
	backUpTwiceAfter("")
	wantCause(t, "a free lock after two backups", takeAndRelease(t, client), lockclient.CauseNewPrimary)
	for _, command := range []string{"SLAVEOF", "REPLICAOF"} {
		a.skipPause()
		wantCause(t, "a free lock before "+command, takeAndRelease(t, client), granted)
		awaitServers(t, "the heartbeat is confirmed", func() bool {
			return !strings.HasSuffix(a.admin.Get(t.Context(), "peer:term:heartbeat").Val(), "|0")
		})
		awaitServers(t, "the backdated record has notes", func() bool {
			return strings.HasPrefix(a.admin.Get(t.Context(), "peer:term:notes").Val(), a.admin.Get(t.Context(), "peer:term").Val())
		})
		backUpTwiceAfter(command)
		wantCause(t, "a free lock after "+command, takeAndRelease(t, client), lockclient.CauseNewPrimary)
	}
}

// backUp asks for a snapshot as redis-cli --rdb does.
func backUp(t *testing.T, s *locktest.Server) {
	t.Helper()
	conn := locktest.Must[net.Conn](t)(net.Dial("tcp", s.Addr))
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	fmt.Fprint(conn, "SYNC\r\n")
	if _, err := bufio.NewReader(conn).ReadString('$'); err != nil {
		t.Fatalf("no snapshot arrived: %v", err)
	}
}

// A server without replicas changes its replication id for a backup, and again when it frees the backlog.
func TestMajorityOfOnePausesOnlyAfterARestartOrFlush(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	h := &redisHost{t: t, name: "a", server: locktest.StartRedis(t)}
	h.admin = h.server.Admin()
	h.server.Do("CONFIG", "SET", "repl-diskless-sync", "no")
	client := locktest.Started(t, lockclient.Config{URL: "redis://" + h.server.Addr, TTL: outlastingTTL, MajorityOf: 1})
	for _, event := range []struct {
		name  string
		cause func()
		newID bool
		want  lockclient.Cause
	}{
		{"a backup", func() { backUp(t, h.server) }, true, granted},
		{"the end of the backlog", func() {
			id := h.replicationID()
			h.server.Do("CONFIG", "SET", "repl-backlog-ttl", 1)
			awaitServers(t, "the backlog is freed", func() bool { return h.replicationID() != id })
		}, true, granted},
		{"a flush", func() { h.server.Do("FLUSHALL") }, false, lockclient.CauseNewPrimary},
		{"a restart from a snapshot", func() {
			h.server.Do("SAVE")
			h.restart(nil)
			awaitServers(t, "the client has reconnected", func() bool {
				_, err := client.Inspect(t.Context(), "free")
				return err == nil
			})
		}, true, lockclient.CauseNewPrimary},
	} {
		h.skipPause()
		if err := takeAndRelease(t, client); err != nil {
			t.Fatalf("before %s, a free lock got %v, want nil", event.name, err)
		}
		id := h.replicationID()
		event.cause()
		if newID := h.replicationID() != id; newID != event.newID {
			t.Fatalf("after %s, the id has changed: %v, want %v", event.name, newID, event.newID)
		}
		wantCause(t, "a free lock after "+event.name, takeAndRelease(t, client), event.want)
		if h.termBegan().IsZero() {
			t.Errorf("after %s, the record lacks the current id, so a client of v0.14.0 would begin a pause", event.name)
		}
	}
}
