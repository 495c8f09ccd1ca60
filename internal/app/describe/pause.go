package describe

import (
	"time"

	"github.com/peerhq/peer/agent/api"
)

// Pause says how much longer b pauses locks, such as "10s, and jobs for 4m55s".
func Pause(b api.LockBackend) string {
	text := Remaining(time.Duration(b.PausedMS) * time.Millisecond)
	if b.JobsPausedMS > b.PausedMS {
		text += ", and jobs for " + Remaining(time.Duration(b.JobsPausedMS)*time.Millisecond)
	}
	return text
}
