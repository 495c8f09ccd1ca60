package web

import (
	"strconv"
	"strings"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/ledger"
)

// splitShardLock splits the name of a shard's lock, NAME/i. For other names it returns name and -1.
func splitShardLock(lock string) (name string, shard int) {
	at := strings.LastIndexByte(lock, '/')
	i, err := strconv.Atoi(lock[at+1:])
	if at < 1 || err != nil || i < 0 || i >= api.MaxShards || strconv.Itoa(i) != lock[at+1:] {
		return lock, -1
	}
	return lock[:at], i
}

// ElectionIndex determines which locks belong to elections. It maps each election's name to its number of
// shards. An election with one shard uses the lock NAME; shard i uses the lock NAME/i.
type ElectionIndex map[string]int

// NewElectionIndex returns the ElectionIndex of the elections in doc.
func NewElectionIndex(doc api.Shards) ElectionIndex {
	out := ElectionIndex{}
	for _, set := range doc.Elections {
		out[set.Name] = len(set.Shards)
	}
	return out
}

// AddRecorded adds name if the history records it with the kind of an election. The history does not
// have the number of shards, so any shard counts.
func (o ElectionIndex) AddRecorded(name string, kind ledger.RunKind) {
	switch kind {
	case ledger.KindLeader:
		o[name] = 1
	case ledger.KindShard:
		o[name] = api.MaxShards
	}
}

// allElections returns the elections of s, with or without known candidates.
func allElections(s Snapshot) ElectionIndex {
	out := NewElectionIndex(s.Shards)
	for name, shards := range s.RecordedElections {
		if out[name] == 0 {
			out[name] = shards
		}
	}
	for lock, r := range newestRuns(s.History.Runs) {
		kind := ledger.RunKind(r.ForgottenAs)
		name := lock
		if kind == ledger.KindShard {
			name, _ = splitShardLock(lock)
		}
		if out[name] == 0 {
			out.AddRecorded(name, kind)
		}
	}
	return out
}

// newestRuns returns the newest of runs for each lock.
func newestRuns(runs []api.Run) map[string]api.Run {
	newest := map[string]api.Run{}
	for _, r := range runs {
		if other, found := newest[r.Name]; !found || r.Started.After(other.Started) {
			newest[r.Name] = r
		}
	}
	return newest
}

// isForgotten reports whether nothing among runs has run since `peer history --forget`.
func isForgotten(runs []api.Run) bool {
	for _, r := range newestRuns(runs) {
		if r.ForgottenAs == "" {
			return false
		}
	}
	return len(runs) > 0
}

// ElectionOf returns the election that a lock belongs to. If there is none, ok is false and name
// is the lock's own.
func (o ElectionIndex) ElectionOf(lock string) (name string, ok bool) {
	if o[lock] == 1 {
		return lock, true
	}
	if name, shard := splitShardLock(lock); shard >= 0 && shard < o[name] {
		return name, true
	}
	return lock, false
}

// linkToWork returns the URL of the page of the job or election called name.
func (o ElectionIndex) linkToWork(name string) string {
	if o[name] > 0 {
		return linkTo(KindElection, name)
	}
	return linkTo(KindLock, name)
}
