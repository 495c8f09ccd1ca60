package model_test

import (
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// TestModelInvariantsCatchPlantedBugs plants bugs in the model to check that each invariant can fail.
func TestModelInvariantsCatchPlantedBugs(t *testing.T) {
	faultFree := modelConfig{clients: 2, attempts: 1, ttl: 2, claim: 1}
	faulty := faultFree
	faulty.faults = 1
	for _, tt := range []struct {
		bug  modelBug
		in   modelConfig
		want string
	}{
		{bugLosesPlace, faulty, "a place was lost"},
		{bugReleaseCallsNobody, faultFree, "the lock is free while somebody waits"},
		{bugRenewTakesAny, faulty, "believes in fence"},
		{bugGrantCountsFromPush, modelConfig{clients: 2, attempts: 1, ttl: 3, claim: 2}, "believes in fence"},
		{bugFenceNotRaised, faultFree, "a fence did not rise"},
		{bugNoBeat, faultFree, "somebody waits for ever"},
		{bugTellsFirst, faulty, "believes in fence"},
	} {
		m := &model{tt.in}
		m.bug = tt.bug
		r := m.search(1_000_000)
		t.Logf("bug %d: %s after %v (%d states, %v)", tt.bug, r.wrong, r.trace, len(r.nodes), r.took.Round(time.Millisecond))
		if !strings.Contains(r.wrong, tt.want) {
			t.Errorf("planted bug %d: the model search reported the violation %q, want %q", tt.bug, r.wrong, tt.want)
		}
	}
}

var scriptBugs = []scriptBug{
	{"who is cut off is granted", "handover.lua", "elseif tonumber(deadline) > tonumber(since) then", "elseif deadline then"},
	{"who is gone is granted", "handover.lua", "granted = is_assumed_live or is_subscribed", "granted = true"},
	{"who may not be subscribed yet is passed over", "handover.lua", "failed_over or notify_mode == 'p' or notify_mode == 's'", "failed_over"},
	{"all are passed over", "handover.lua", "failed_over = no_waiter_subscribed()", "failed_over = false"},
	{"a record stays after its turn", "handover.lua", "    redis.call('HDEL', KEYS[4], id)\n", ""},
	{"the last is first", "handover.lua", "ZPOPMIN", "ZPOPMAX"},
	{"who asks gets a claim only", "handover.lua", "caller_grant, claim = fence .. ' ' .. since, ttl", "caller_grant = fence .. ' ' .. since"},
	{"a grant does not end", "handover.lua", "redis.call('SET', KEYS[1], value, 'PX', claim)", "redis.call('SET', KEYS[1], value)"},
	{"a hold asked for again is not extended", "acquire.lua", "  call('PEXPIRE', KEYS[1], ttl)\n", ""},
	{"a new waiter counts as cut off", "acquire.lua", "string.format('%.0f', now + claim)", "string.format('%.0f', now)"},
	{"a question sent again loses its place", "acquire.lua", "tonumber(call('ZSCORE', KEYS[3], id) or nil)", "nil"},
	{"two have one place", "acquire.lua", "if last and tonumber(last) >= score then score = last + 1 end", ""},
	{"a try barges", "acquire.lua", "call('EXISTS', KEYS[1], KEYS[3], KEYS[5]) == 0", "call('EXISTS', KEYS[1], KEYS[5]) == 0"},
	{"the dead keep a try out", "acquire.lua", "  if claim == '0' and is_free() then return grant() end\n", ""},
	{"nobody is told when the hold ends", "firsthold.lua", "redis.call('PTTL', KEYS[1])", "-1"},
	{"a queue stays for ever", "acquire.lua", "    call('PEXPIRE', KEYS[4], 7200000)\n", ""},
	{"nobody waits for others after a loss of data", "acquire.lua", "  call('SET', KEYS[1], held, 'PX', 2000)\n", ""},
	{"anybody may release", "release.lua", "--#include checkowner.lua\n", "if not held then return 0 end\n"},
	{"a release calls nobody", "release.lua", "  hand_over(0)\n", ""},
	{"a release keeps the lock", "release.lua", "redis.call('DEL', KEYS[1])\n", ""},
	{"anybody may renew", "renew.lua", "--#include checkowner.lua\n", "if not held then return 0 end\n"},
	{"a renewal makes a lock that is gone", "renew.lua", "--#include checkowner.lua\n", "if not held then redis.call('SET', KEYS[1], ARGV[1] .. '|1|1|', 'PX', ARGV[2]) return 1 end\n--#include checkowner.lua\n"},
	{"who leaves stays in the queue", "leave.lua", "redis.call('ZREM', KEYS[3], id) == 1", "false"},
	{"who leaves a free lock calls nobody", "leave.lua", "hand_over(shared_count - removed_count)\n", ""},
	{"who leaves keeps what it holds", "leave.lua", "  redis.call('DEL', KEYS[1])\n", ""},
	{"a beat lets nobody in", "beat.lua", "  hand_over(shared_count)\n", ""},
	{"a beat does not put the deadline off", "beat.lua", "string.format('%.0f', now + claim)", "ends"},
	{"a beat forgets how to call", "beat.lua", "'|' .. ARGV[1] .. rest", "'|p' .. rest"},
	{"a position is one too low", "beat.lua", "rank and rank + 1 or 0", "rank and rank or 0"},
	{"a forced holder is not told", "notifylost.lua", "  if client_id then\n", "  if false then\n"},
	{"force calls nobody", "force.lua", "hand_over(0)\n", ""},
	{"a fence is given twice", "raisefence.lua", "tonumber(last) + 1", "tonumber(last)"},
	{"a fence equal to the time is given twice", "raisefence.lua", "last >= fence", "last > fence"},
	{"the fence counter is not kept", "raisefence.lua", "'SET', KEYS[2], fence, 'PX', counter_ms, 'GET')", "'GET', KEYS[2])"},
	{"the cut off are shown", "inspect.lua", "if deadline and deadline > now then", "if deadline then"},
}

// TestModelCatchesPlantedScriptBugs plants bugs in the scripts and checks that the traces catch each one.
func TestModelCatchesPlantedScriptBugs(t *testing.T) {
	slow.LargeSimulation(t)
	witnesses, random := modelTraces()
	_, err := exec.LookPath("redis-server")
	embedded := err != nil && !testenv.Required("redis")
	if embedded {
		t.Log("no redis-server on the PATH: this test uses an embedded Redis instead")
	}
	s := newReplayServer(t, embedded)
	caught := 0
	chance := 0
	for _, bug := range scriptBugs {
		s.load(t, &bug)
		n := 0
		differ := error(nil)
		for _, r := range append(witnesses[:len(witnesses):len(witnesses)], random...) {
			n++
			differ = s.replay(r)
			if differ != nil {
				break
			}
		}
		switch {
		case differ == nil:
			t.Errorf("the planted bug \"%s\" in %s was not caught by %d traces", bug.what, bug.file, n)
			continue
		case n > len(witnesses):
			chance++
		}
		caught++
		t.Logf("%s, in %s: caught by trace %d", bug.what, bug.file, n)
		if testing.Verbose() && n > len(witnesses) {
			t.Log(differ)
		}
	}
	t.Logf("%d of %d bugs caught, %d by a random trace only", caught, len(scriptBugs), chance)
}
