package compat_test

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/server"
	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/internal/testkit/testredis"
)

const (
	majorityConfig = "redis: {majority_of: 3}"
	majorityDir    = "majority" // in a release's testdata, since v0.14.0
	termKey        = "peer:term"
	notesKey       = termKey + ":notes"     // since v0.15.0
	heartbeatKey   = termKey + ":heartbeat" // since v0.16.0
)

// recordTerm saves the keys in which an agent with redis.majority_of records the current primary.
func recordTerm(t *testing.T, p peer, release string) {
	addr := testredis.StartReplicated(t).Addr()
	a := p.start(t, p.agentDir(t, majorityConfig), "a", storedIP, "--redis", "redis://"+addr)
	rdb := redis.NewClient(&redis.Options{Addr: addr})
	defer rdb.Close()
	if !eventually(func() bool { return rdb.Get(t.Context(), notesKey).Val() != "" }) {
		t.Fatalf("the agent has not written %s", notesKey)
	}
	recordTombstone(t, a, rdb)
	recordHeartbeat(t, rdb)
	dump := dumpRedis(t, addr)
	info := rdb.InfoMap(t.Context())
	dump.ReplicationID = info.Item("Replication", "master_replid")
	dump.RunID = info.Item("Server", "run_id")
	dump.FullSyncs = info.Item("Stats", "sync_full")
	dump.write(t, filepath.Join(release, majorityDir))
}

// recordHeartbeat makes an agent (v0.16.0 or later) start the term's heartbeat, and waits until a majority
// has confirmed it.
func recordHeartbeat(t *testing.T, rdb *redis.Client) {
	for range 3 {
		conn, err := net.Dial("tcp", rdb.Options().Addr)
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprint(conn, "SYNC\r\n")
		_, err = bufio.NewReader(conn).ReadString('$')
		conn.Close()
		if err != nil {
			t.Fatalf("no snapshot arrived: %v", err)
		}
	}
	if !eventually(func() bool {
		heartbeat := rdb.Get(t.Context(), heartbeatKey).Val()
		return heartbeat != "" && !strings.HasSuffix(heartbeat, "|0")
	}) {
		t.Fatalf("the agent has not confirmed %s", heartbeatKey)
	}
}

// addTerm adds how an agent reads the release's term, and what it writes after a failover. Releases
// share the keys, so one that wrote another format would pause the locks of the others.
func (f facts) addTerm(t *testing.T, p peer, release string) {
	dir := filepath.Join(release, majorityDir)
	if _, err := os.Stat(dir); err != nil {
		return // a release before v0.14.0
	}
	dump := readDump(t, dir)
	for situation, id := range map[string]string{"on the same primary": dump.ReplicationID, "after a failover": strings.Repeat("f", 40)} {
		// The stored term is a minute old, so it pauses only the locks with a longer time to live.
		primary := dump.restore(t, time.Minute)
		dump.actAsPrimary(primary, id)
		a := p.start(t, p.agentDir(t, majorityConfig), "a", storedIP, "--redis", "redis://"+primary.Addr())
		a.await("GET /v1/locks")
		for _, request := range []string{`short {"wait_ms":0,"ttl_ms":30000}`, `long {"wait_ms":0,"ttl_ms":300000}`} {
			subject := "taking a lock " + situation + ": " + request
			got := a.ask("POST /v1/locks/" + request)
			f.add(subject, fmt.Sprint("status ", got.status))
			f.addValues(subject, got.json, "redis.cause")
		}
		term, _ := primary.Get(termKey) // a missing key shows up as a lost fact
		f.add("term "+situation, term)
		if dump.RunID != "" {
			notes, _ := primary.Get(notesKey)
			f.add("notes on the term "+situation, notes)
		}
		if dump.has(heartbeatKey) {
			f.add("heartbeat "+situation, awaitHeartbeat(primary, dump.Time.Add(time.Minute)))
		}
		a.kill()
	}
	if dump.has(heartbeatKey) {
		f.addLease(t, p, dump)
		f.addTombstones(t, p, dump)
	}
}

// awaitHeartbeat returns the heartbeat once it is confirmed up to now, the time on m's frozen clock. If
// that never happens, the value shows up as a lost fact.
func awaitHeartbeat(m *miniredis.Miniredis, now time.Time) (heartbeat string) {
	eventually(func() bool {
		heartbeat, _ = m.Get(heartbeatKey)
		return strings.HasSuffix(heartbeat, fmt.Sprint("|", now.UnixMilli()))
	})
	return heartbeat
}

// addLease adds whether the stored heartbeat carries the term through full syncs that would otherwise
// end it.
func (f facts) addLease(t *testing.T, p peer, dump redisDump) {
	dump.FullSyncs = "99"
	primary := dump.restore(t, 0)
	dump.actAsPrimary(primary, dump.ReplicationID)
	a := p.start(t, p.agentDir(t, majorityConfig), "a", storedIP, "--redis", "redis://"+primary.Addr())
	defer a.kill()
	var notes string
	eventually(func() bool {
		notes, _ = primary.Get(notesKey)
		return strings.Contains(notes, "|99|99|")
	})
	f.add("notes on the term after full syncs during its heartbeat", notes)
}

// actAsPrimary makes m pose as the server of d, with this replication id and two replicas that confirm
// every write.
func (d redisDump) actAsPrimary(m *miniredis.Miniredis, id string) {
	m.Server().SetPreHook(d.primaryHook(id))
}

// primaryHook answers the commands for actAsPrimary.
func (d redisDump) primaryHook(id string) server.Hook {
	return func(c *server.Peer, command string, _ ...string) (answered bool) {
		switch command {
		case "INFO":
			c.WriteBulk("role:master\r\nconnected_slaves:2\r\nmaster_replid:" + id + "\r\n" +
				"run_id:" + d.RunID + "\r\nsync_full:" + d.FullSyncs + "\r\n" +
				"slave0:ip=192.0.2.1,port=6379,state=online,offset=1,lag=0\r\n" +
				"slave1:ip=192.0.2.2,port=6379,state=online,offset=1,lag=0\r\n")
		case "WAIT":
			c.WriteInt(2)
		default:
			return false
		}
		return true
	}
}
