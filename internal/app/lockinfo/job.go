package lockinfo

import (
	"strings"
	"time"

	"github.com/peerhq/peer/agent/api"
)

// The defaults of `peer job`. They let a job start, and keep running, across a Redis outage of two
// minutes. The agent allows for them when it reports on a failover.
const (
	JobTTL         = 5 * time.Minute // --ttl
	JobConnectWait = 2 * time.Minute // --connect-wait
)

// JobRecord returns the name of the lock that records a run of the job name. key identifies the run.
func JobRecord(name, key string) string { return name + jobRecordInfix + key }

const jobRecordInfix = "/.run/"

// IsAuxiliary reports whether peer holds the lock name only to keep track of an election or a job. Lists,
// counts and events leave such locks out.
func IsAuxiliary(name string) bool {
	return api.IsElectionLock(name) || strings.Contains(name, jobRecordInfix)
}
