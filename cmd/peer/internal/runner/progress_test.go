//go:build unix

package runner

import (
	"context"
	"strings"
	"testing"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/locker"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/lockclient"
)

// A heldLocker shows one holder of every lock.
type heldLocker struct {
	locker.Locker
	fence uint64
}

func (l heldLocker) Inspect(context.Context, string) (api.Lock, error) {
	return api.Lock{Holders: []api.LockHold{{Fence: l.fence}}}, nil
}

// The token 7 is not the time of its grant, as happens once the Redis server's clock was ahead.
func TestWaitForTheOuterCommandsLockIsNamed(t *testing.T) {
	for holder, want := range map[uint64]bool{7: true, 8: false} {
		var notes strings.Builder
		spec := &Spec{Name: "demo", Environ: []string{"PEER_LOCK_NAME=demo", "PEER_LOCK_FENCE=7"}, Out: &output.Printer{Name: "lock", Stderr: &notes}}
		progress{spec: spec, locks: heldLocker{fence: holder}, name: "demo"}.Waiting(1, lockclient.Holder{})
		if got := strings.Contains(notes.String(), "outer command"); got != want {
			t.Errorf("under the token 7, with the holder %d, the notes are %q; want the outer command named: %v", holder, notes.String(), want)
		}
	}
}
