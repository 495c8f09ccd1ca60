package redisadmin

import (
	"fmt"
	"time"

	"github.com/peerhq/peer/internal/base/private"
	"github.com/peerhq/peer/lockclient"
)

const (
	// leadFactor is how many times the successor's lead a transfer waits. A lease that outlives the wait then
	// ends early by less than 0.5% of its time to live, which is half of its holder's allowance for drift.
	leadFactor = 200
	// maxClockWait is the pause of a lock with the default time to live, so a longer wait would gain nothing.
	maxClockWait = lockclient.DefaultTTL
)

// An evidence is what the servers have reported around a switch.
type evidence struct {
	term           private.Term // read from the old primary before the pause
	old, successor string       // addresses
	// before is from before the pause, and after is from after the demotion. Both are by address. In after, the
	// successor was asked first, so that its count of full syncs is older than the others' reports.
	before, after map[string]node
}

// judge decides whether the term may be transferred, and how long after the demotion. A waitError may pass with
// newer reports. lockclient/internal/script/README.md has the proof, and the numbers of the checks. The scripts
// make the remaining parts of checks 1 and 3, and check 5.
func (e evidence) judge() (wait time.Duration, err error) {
	oldBefore := e.before[e.old]
	old := e.after[e.old]
	successorBefore, wasAsked := e.before[e.successor]
	successor := e.after[e.successor]
	switch {
	case !wasAsked || successorBefore.err != nil || oldBefore.err != nil:
		return 0, fmt.Errorf("this command could not read the clocks of both %s and %s before the switch", e.old, e.successor)
	case !oldBefore.replicatesExpiryTimes() || !successorBefore.replicatesExpiryTimes(): // check 4
		return 0, errOldRedis
	case successor.err != nil || !successor.isPrimary():
		return 0, waitf("%s does not respond as the primary", successor.label)
	case old.err != nil:
		return 0, waitf("%s does not respond (%v)", old.label, old.err)
	case old.number("sync_full") != e.term.FullSyncs: // check 1
		return 0, fmt.Errorf("a replica has needed a full sync from %s during the switch", old.label)
	case old.number("evicted_keys") != e.term.Evicted:
		return 0, fmt.Errorf("%s has evicted keys during the switch", old.label)
	case !e.hasComeStraight(e.successor): // check 2
		return 0, fmt.Errorf("%s has restarted, or has followed another primary", successor.label)
	case !e.hasComeStraight(e.old):
		return 0, waitf("%s has not followed the new primary without a full sync", old.label)
	case e.countWitnesses() <= e.term.Servers/2:
		return 0, waitf("too few servers have followed the new primary without a full sync")
	case successorBefore.info["slave_read_only"] != "1": // check 3
		return 0, fmt.Errorf("%s has accepted writes as a replica: set replica-read-only to yes", successor.label)
	}
	// Check 4. Either clock may have been corrected between the two readings.
	lead := max(successorBefore.clock.atMost, successor.clock.atMost) - min(oldBefore.clock.atLeast, old.clock.atLeast)
	if lead > maxClockWait/leadFactor {
		return 0, fmt.Errorf("the clock of %s may be %v ahead: synchronize the hosts' clocks", successor.label, lead.Round(time.Millisecond))
	}
	return max(lead, 0) * leadFactor, nil
}

// hasComeStraight reports whether the server at addr has gone from the old primary's history to the successor's,
// with no other in between. A full sync clears its second ID, and any other primary replaces it.
func (e evidence) hasComeStraight(addr string) bool {
	before := e.before[addr].info
	after := e.after[addr].info
	hasKeptRunning := before["run_id"] != "" && after["run_id"] == before["run_id"]
	return hasKeptRunning && after["master_replid2"] == e.term.ID && after["master_replid"] == e.after[e.successor].info["master_replid"]
}

// countWitnesses returns how many servers have come straight. One server can have several addresses.
func (e evidence) countWitnesses() int {
	runIDs := map[string]bool{}
	for addr, n := range e.after {
		if e.hasComeStraight(addr) {
			runIDs[n.info["run_id"]] = true
		}
	}
	return len(runIDs)
}
