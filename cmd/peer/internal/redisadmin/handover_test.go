package redisadmin

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
)

const (
	addrA = "10.0.0.1:6379"
	addrB = "10.0.0.2:6379"
	addrC = "10.0.0.3:6379"
)

// A fakeCluster has its primary on a, whose offset is 100 and grows to 200 just before the pause. Its Sentinels
// promote b at once. It logs the commands that change something.
type fakeCluster struct {
	fakeNetwork
	// Replica c has the offset 100 from this time on, and the offset 200 this long after the pause.
	inSyncAt, catchUp time.Duration
	isSilent          bool          // c answers only the Sentinels and the primary
	lateBytes         int64         // what a replicates after the promotion
	isPromotedAlready bool          // an earlier run was killed after the promotion
	lead              time.Duration // of b's clock
	deniesScripts     bool
	pingPeriod        string // of a; the default is 10
	minReplicas       string // of a; the default is 0
	deniesConfig      bool
	// sentinel, if it is set, plays a failover that promotes nothing by itself. It returns further fields of the
	// primary in the Sentinel on host, or isDown.
	sentinel func(c *fakeCluster, host string) string

	pausedAt            time.Time
	isPromoted, demoted bool
	isReset             bool
	isQueueing          bool // after MULTI
}

const isDown = "down"

func (c *fakeCluster) start() *admin {
	c.reply = c.answer
	c.isPromoted = c.isPromotedAlready
	c.pingPeriod = cmp.Or(c.pingPeriod, "10")
	c.minReplicas = cmp.Or(c.minReplicas, "0")
	return c.admin()
}

func (c *fakeCluster) offsetOf(addr string) int64 {
	isPaused := !c.pausedAt.IsZero() || c.isPromoted
	switch {
	case addr == addrA && c.isPromoted:
		return 200 + c.lateBytes
	case addr == addrC && c.elapsed() < c.inSyncAt:
		return 50
	case !isPaused, addr == addrC && time.Since(c.pausedAt) < c.catchUp:
		return 100
	}
	return 200
}

func (c *fakeCluster) primary() string {
	if c.isPromoted {
		return addrB
	}
	return addrA
}

func (c *fakeCluster) replicas() []string {
	return slices.DeleteFunc([]string{addrA, addrB, addrC}, func(addr string) bool { return addr == c.primary() })
}

func (c *fakeCluster) info(addr string) string {
	common := fmt.Sprintf("redis_version:7.0.15 slave_read_only:1 run_id:%s master_repl_offset:%d slave_repl_offset:%[2]d", addr, c.offsetOf(addr))
	isOld := !c.isPromoted || addr == addrA && !c.demoted
	ids := "master_replid:new master_replid2:old second_repl_offset:201"
	if isOld {
		ids = "master_replid:old"
	}
	isPrimary := addr == c.primary() || addr == addrA && !c.demoted
	if !isPrimary {
		return infoReply("%s %s role:slave master_link_status:up", common, ids)
	}
	var listed strings.Builder
	for i, replica := range c.replicas() {
		fmt.Fprintf(&listed, " slave%d:ip=%s,port=6379,state=online,offset=%d,lag=0", i, hostOf(replica), c.offsetOf(replica))
	}
	return infoReply("%s %s role:master %s", common, ids, listed.String())
}

func (c *fakeCluster) answerAsSentinel(host string, args []string) string {
	var fields string
	if c.sentinel != nil && !c.pausedAt.IsZero() {
		fields = c.sentinel(c, host)
	}
	if fields == isDown {
		return "-ERR down\r\n"
	}
	if c.isPromoted {
		fields = "config-epoch 1"
	}
	describe := func(addr string) string {
		return words(fmt.Sprintf("ip %s port 6379 runid %s master-link-status ok down-after-milliseconds 5000 %s", hostOf(addr), addr, fields))
	}
	switch strings.Join(args, " ") {
	case "SENTINEL master main":
		return describe(c.primary())
	case "SENTINEL get-master-addr-by-name main":
		return words(hostOf(c.primary()) + " 6379")
	case "SENTINEL replicas main":
		return array(describe(c.replicas()[0]), describe(c.replicas()[1]))
	case "SENTINEL FAILOVER main":
		c.record(args)
		c.isPromoted = c.sentinel == nil
		return replyOK
	case "SENTINEL RESET main":
		c.record(args)
		c.isReset = true
		return replyOK
	}
	return array()
}

// answerScript plays the scripts of a term's transfer. The term is a minute old.
func (c *fakeCluster) answerScript(addr, key string, args []string) string {
	switch {
	case c.deniesScripts:
		return "-NOPERM this user has no permissions to run the 'eval' command\r\n"
	case addr == addrA:
		c.record([]string{"export", key})
		return bulk("old 3 60000 0 0")
	}
	c.record(append([]string{"import"}, args...))
	return bulk("imported")
}

func (c *fakeCluster) answer(addr string, args []string) string {
	line := strings.Join(args, " ")
	switch {
	case portOf(addr) == "26379":
		return c.answerAsSentinel(hostOf(addr), args)
	case addr == addrC && c.isSilent:
		return ""
	case line == "INFO":
		return c.info(addr)
	case line == "CLIENT INFO":
		return bulk("")
	case line == "TIME":
		now := time.Now()
		if addr == addrB {
			now = now.Add(c.lead)
		}
		return words(fmt.Sprint(now.Unix(), " ", now.Nanosecond()/1000))
	case args[0] == "EVAL":
		return c.answerScript(addr, args[3], args[5:])
	case strings.HasPrefix(line, "CONFIG get") && c.deniesConfig:
		return "-NOPERM this user has no permissions to run the 'config|get' command\r\n"
	case strings.HasPrefix(line, "CONFIG get") && addr == addrA:
		return words(strings.Join([]string{pingPeriod, c.pingPeriod, minReplicas, c.minReplicas}, " "))
	case strings.HasPrefix(line, "CONFIG get"):
		return array()
	case strings.HasPrefix(line, "CONFIG SET "+pingPeriod):
		c.pingPeriod = args[3]
	case strings.HasPrefix(line, "CONFIG SET "+minReplicas):
		c.minReplicas = args[3]
	case line == "MULTI", c.isQueueing: // the check of the rights, which ends with REPLICAOF
		c.isQueueing = args[0] != "REPLICAOF"
		return replyOK
	case strings.HasPrefix(line, "CLIENT PAUSE"):
		c.pausedAt = time.Now()
	case args[0] == "REPLICAOF":
		c.demoted = true
	}
	c.record(args)
	return replyOK
}

// logAt returns the log of commands that are all sent at the same time.
func logAt(at string, commands ...string) (log []string) {
	for _, c := range commands {
		log = append(log, at+" "+c)
	}
	return log
}

func pauseAt(at string) []string {
	return logAt(at, "CONFIG SET repl-ping-replica-period 1718000010", "CONFIG SET min-replicas-to-write 1", "CLIENT PAUSE 30000 WRITE")
}

func resumeAt(at string) []string {
	return logAt(at, "CLIENT UNPAUSE", "CONFIG SET min-replicas-to-write 0", "CONFIG SET repl-ping-replica-period 10")
}

func demoteAt(at string) []string {
	return slices.Concat(logAt(at, "REPLICAOF 10.0.0.2 6379", "CLIENT KILL TYPE normal", "CLIENT KILL TYPE pubsub"), resumeAt(at), logAt(at, "CONFIG rewrite"))
}

func switched(pausedAt, promotedAt string) []string {
	return slices.Concat(pauseAt(pausedAt), logAt(promotedAt, "SENTINEL FAILOVER main"), demoteAt(promotedAt))
}

// killed returns c as a switch leaves it that is killed after the promotion.
func killed(c *fakeCluster) *fakeCluster {
	c.isPromotedAlready = true
	c.pingPeriod = "1718000010"
	c.minReplicas = "1"
	return c
}

type switchCase struct {
	cluster    *fakeCluster
	want       []string
	wantStatus int
	wantErr    string
}

func checkSwitches(t *testing.T, cases map[string]switchCase) {
	for name, tt := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := tt.cluster
				result, err := c.start().Switch(t.Context(), false)
				if !slices.Equal(c.log, tt.want) {
					t.Errorf("the commands are %q, want %q", c.log, tt.want)
				}
				if statusOf(err) != tt.wantStatus || !strings.Contains(fmt.Sprint(err), tt.wantErr) {
					t.Errorf("Switch = %v (status %d), want status %d and %q", err, statusOf(err), tt.wantStatus, tt.wantErr)
				}
				if result.Changed != c.demoted || len(result.Warnings) > 0 {
					t.Errorf("the result is %+v, want changed = %v and no warning", result, c.demoted)
				}
			})
		})
	}
}

func TestSwitchPromotesOnlyWhenEveryReplicaHasEveryWrite(t *testing.T) {
	checkSwitches(t, map[string]switchCase{
		"all are in sync":                      {cluster: &fakeCluster{}, want: switched("0s", "0s")},
		"a replica catches up in the pause":    {cluster: &fakeCluster{catchUp: time.Second}, want: switched("0s", "1s")},
		"a replica lags before the pause":      {cluster: &fakeCluster{inSyncAt: 8 * time.Second}, want: switched("8s", "8s")},
		"a silent one is judged by its report": {cluster: &fakeCluster{isSilent: true, catchUp: time.Second}, want: switched("6s", "7s")},
		"a replica never catches up": {
			cluster: &fakeCluster{inSyncAt: time.Hour}, wantStatus: exit.Timeout, wantErr: "the replica at 10.0.0.3:6379 is not in sync",
		},
		"a replica stalls in the pause": {
			cluster: &fakeCluster{catchUp: time.Hour}, want: slices.Concat(pauseAt("0s"), resumeAt("3.1s")),
			wantStatus: exit.Failed, wantErr: "the primary has not moved: the replica at 10.0.0.3:6379 is not in sync",
		},
		"a ping follows the promotion": {cluster: &fakeCluster{lateBytes: pingSize}, want: switched("0s", "0s")},
		"a write follows the promotion": {
			cluster: &fakeCluster{lateBytes: 31}, want: switched("0s", "0s"),
			wantStatus: exit.Failed, wantErr: "writes may have been lost: it lacks the last 31 bytes",
		},
		"an interrupted switch is completed": {cluster: killed(&fakeCluster{}), want: demoteAt("0s")},
		"its pause has run out": {
			cluster: killed(&fakeCluster{lateBytes: 31}), want: demoteAt("0s"),
			wantStatus: exit.Failed, wantErr: "writes may have been lost",
		},
	})
}

func statusOf(err error) int {
	if err == nil {
		return exit.OK
	}
	code, _ := exit.CodeOf(err)
	return cmp.Or(code, exit.Failed)
}

func TestSuccessorMustHaveEveryWrite(t *testing.T) {
	old := node{info: map[string]string{"master_replid": "old", "master_repl_offset": "228"}}
	for name, tt := range map[string]struct {
		previousID, nextOffset string
		isLost                 bool
	}{
		"it has everything":                     {"old", "229", false},
		"it lacks one ping":                     {"old", "215", false},
		"it lacks a write as long as two pings": {"old", "201", true},
		"it has come from another primary":      {"other", "229", true},
	} {
		successor := node{info: map[string]string{"master_replid2": tt.previousID, "second_repl_offset": tt.nextOffset}}
		if err := checkNothingLost(old, successor, 214); (err != nil) != tt.isLost {
			t.Errorf("%s: checkNothingLost = %v, want an error: %v", name, err, tt.isLost)
		}
	}
}
