package describe

import (
	"fmt"

	"github.com/peerhq/peer/agent/api"
)

// LockMode describes the mode in which the holder with the zero-based index i holds the lock l:
// "exclusive", "shared" or, for a semaphore, a slot such as "2 of 3".
func LockMode(l api.Lock, i int) string {
	switch {
	case l.Slots > 0:
		return fmt.Sprintf("%d of %d", i+1, l.Slots)
	case l.Shared:
		return "shared"
	}
	return "exclusive"
}
