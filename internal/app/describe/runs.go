package describe

import (
	"fmt"

	"github.com/peerhq/peer/agent/api"
)

// WithForcedStop returns text, which may be empty, followed by what was cut short at the end of a run.
func WithForcedStop(text string, forced api.ForcedStop) string {
	clause := ForcedStop(forced)
	if text == "" || clause == "" {
		return text + clause
	}
	return text + "; " + clause
}

// ForcedStop returns a clause that says what was cut short at the end of a run, or "".
func ForcedStop(forced api.ForcedStop) string {
	switch forced {
	case api.ForcedKill:
		return "killed because it did not stop in time"
	case api.ForcedBackground:
		return "its background processes were stopped"
	}
	return ""
}

func count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
