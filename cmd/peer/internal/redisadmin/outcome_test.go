package redisadmin

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
)

const inProgress = "flags master,failover_in_progress"

// afterRequest plays the Sentinels on a and c from the request for a failover until end, and has them promote b
// then if promotes is true. The Sentinel on b is down.
func afterRequest(onA, onC string, end time.Duration, promotes bool) *fakeCluster {
	return &fakeCluster{sentinel: func(c *fakeCluster, host string) string {
		isOver := c.elapsed() >= end || c.isReset
		c.isPromoted = isOver && promotes
		switch {
		case !slices.Contains(c.log, "0s SENTINEL FAILOVER main"):
			return ""
		case host == hostOf(addrB), host == hostOf(addrA) && onA == isDown:
			return isDown
		case isOver:
			return ""
		case host == hostOf(addrA):
			return onA
		}
		return onC
	}}
}

func TestPauseLastsUntilNoSentinelIsAboutToReplaceThePrimary(t *testing.T) {
	requested := func(rest ...[]string) []string {
		return slices.Concat(pauseAt("0s"), logAt("0s", "SENTINEL FAILOVER main"), slices.Concat(rest...))
	}
	const aborted = "the primary has not moved: Sentinel on 10.0.0.1 has aborted"
	checkSwitches(t, map[string]switchCase{
		"the failover is aborted":           {afterRequest(inProgress, "", 2*time.Second, false), requested(resumeAt("2s")), exit.Failed, aborted},
		"another Sentinel fails over":       {afterRequest("", inProgress, 2*time.Second, true), requested(demoteAt("2s")), exit.OK, ""},
		"another takes the primary as down": {afterRequest("", "flags master,s_down", 2*time.Second, true), requested(demoteAt("2s")), exit.OK, ""},
		"another is about to":               {afterRequest("", "last-ping-sent 4000", 2*time.Second, false), requested(resumeAt("2s")), exit.Failed, aborted},
		"another was cut off before":        {afterRequest("", "flags s_down s-down-time 60000", time.Hour, false), requested(resumeAt("0s")), exit.Failed, aborted},
		"the Sentinel crashes, and another names the successor": {
			afterRequest(isDown, "", 12*time.Second, true), requested(demoteAt("12s")), exit.OK, "",
		},
		"it crashes, and none does": {afterRequest(isDown, "", time.Hour, false), requested(), exit.Timeout, "the primary may still move"},
		"the failover would outlast the pause": {
			afterRequest(inProgress, "", time.Hour, false), requested(logAt("25s", "SENTINEL RESET main"), resumeAt("25s")),
			exit.Failed, "the primary has not moved: Sentinel on 10.0.0.1 has promoted no replica in 25s",
		},
	})
}

func TestStoppedSwitchRequestsNoFailover(t *testing.T) {
	h := handover{admin: &admin{}, pauseBegan: time.Now().Add(-maxPause)}
	if err := h.requestFailover(t.Context()); err == nil || h.hasRequested {
		t.Errorf("requestFailover after the pause = %v, want an error and no request", err)
	}
}

func TestSwitchKeepsTheOperatorsMinReplicas(t *testing.T) {
	want := logAt("0s", "CONFIG SET repl-ping-replica-period 1717000010", "CLIENT PAUSE 30000 WRITE", "SENTINEL FAILOVER main")
	want = append(want, slices.DeleteFunc(demoteAt("0s"), func(line string) bool { return strings.Contains(line, minReplicas) })...)
	checkSwitches(t, map[string]switchCase{"it is 1": {cluster: &fakeCluster{minReplicas: "1"}, want: want}})
}

func TestSwitchWithoutSafeguardsWarns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &fakeCluster{deniesConfig: true}
		result, err := c.start().Switch(t.Context(), false)
		if err != nil || !c.demoted || !strings.Contains(strings.Join(result.Warnings, ""), "killed can lose writes") {
			t.Errorf("Switch = %+v, %v; want a switch with a warning", result, err)
		}
	})
}
