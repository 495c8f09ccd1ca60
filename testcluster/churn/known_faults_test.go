package churn

import (
	"slices"
	"strings"
	"sync"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/lockclient"
)

// knownFaults recognizes the two rare faults that the search tolerates. Each needs an agent to stop
// within microseconds of another event, and at worst leaves a lock to expire.
type knownFaults struct {
	mu       sync.Mutex
	orphaned []grant // grants that those faults have left in Redis
}

type grant struct {
	lock  string
	fence uint64
}

// excusesError reports whether err is the first fault: the agent closed a kept connection just
// before a request was written, and Do did not take that for a restart. net/http does not export
// this error. fence is the call's grant, or 0 if the request was not its release.
func (k *knownFaults) excusesError(lock string, fence uint64, err error) bool {
	if !strings.Contains(err.Error(), "http: server closed idle connection") {
		return false
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.orphaned = append(k.orphaned, grant{lock, fence})
	return true
}

// Accept implements hclog.SinkAdapter. It finds the second fault in an agent's log: a client
// cancelled its call just as the lock was granted, and the agent refused its own release because it
// had begun to stop.
func (k *knownFaults) Accept(_ string, _ hclog.Level, msg string, args ...any) {
	if !strings.HasPrefix(msg, "client disconnected before it got its lease") {
		return
	}
	fields := map[any]any{}
	for pair := range slices.Chunk(args, 2) {
		fields[pair[0]] = pair[1]
	}
	if p, ok := fields["err"].(*api.Problem); ok && p.Kind() == api.KindStopping {
		k.mu.Lock()
		defer k.mu.Unlock()
		k.orphaned = append(k.orphaned, grant{fields["lock"].(string), fields["fence"].(uint64)})
	}
}

// excusesHolder reports whether one of the faults explains why the lock in info is still held.
func (k *knownFaults) excusesHolder(info lockclient.Info) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.Contains(k.orphaned, grant{info.Name, info.Fence})
}

func (k *knownFaults) count() int {
	k.mu.Lock()
	defer k.mu.Unlock()
	return len(k.orphaned)
}
