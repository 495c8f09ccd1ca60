package alerts

import (
	"maps"
	"slices"
	"time"

	"github.com/peerhq/peer/internal/app/jobs/jobapi"
)

const (
	// A problem flaps if it begins within flapWindow of its last end. Its end is then told after flapHold.
	flapWindow = time.Hour
	flapHold   = 15 * time.Minute
	// maxUntold bounds the book of a recipient whose COMMAND never works. Beyond it, only problems that last are told.
	maxUntold = 1000
)

// A book is what a recipient has been told, and what it has yet to be told. See jobapi.AlertLog for the fields.
type book struct {
	Open   []jobapi.ToldAlert   `json:"open,omitempty"`
	Untold []jobapi.ToldAlert   `json:"untold,omitempty"`
	Ended  map[string]time.Time `json:"ended,omitempty"`
}

func bookOf(log jobapi.AlertLog) book { return book{log.Open, log.Untold, log.Ended} }

func byKey(alerts []jobapi.ToldAlert) map[string]jobapi.ToldAlert {
	out := make(map[string]jobapi.ToldAlert, len(alerts))
	for _, alert := range alerts {
		out[alert.Key] = alert
	}
	return out
}

func sortedByKey(alerts map[string]jobapi.ToldAlert) (out []jobapi.ToldAlert) {
	for _, key := range slices.Sorted(maps.Keys(alerts)) {
		out = append(out, alerts[key])
	}
	return out
}

// afterSuccess returns b once the message with changes has been sent at the time now.
func (b book) afterSuccess(changes []change, now time.Time) book {
	open, untold := byKey(b.Open), byKey(b.Untold)
	ended := map[string]time.Time{}
	for key, at := range b.Ended {
		if now.Sub(at) < flapWindow {
			ended[key] = at
		}
	}
	for _, c := range changes {
		alert := c.alert
		if c.verb == problem || c.verb == still {
			alert.Told = now
			alert.Fix = ""
			delete(untold, alert.Key)
		}
		switch {
		case c.ends && c.verb != silent:
			delete(open, alert.Key)
			ended[alert.Key] = alert.HealthySince
		case c.ends:
			delete(open, alert.Key)
		case c.verb != notice:
			open[alert.Key] = alert
		}
	}
	return book{sortedByKey(open), sortedByKey(untold), ended}
}

// afterFailure returns b once the message with changes has failed, and whether that differs from b. Only problems need
// to be kept, because the next call finds the other changes again.
func (b book) afterFailure(changes []change) (next book, differs bool) {
	untold := byKey(b.Untold)
	for _, c := range changes {
		earlier, isKept := untold[c.alert.Key]
		isNews := !isKept && len(untold) < maxUntold || isKept && isWorse(faultOf(c.alert), earlier)
		if c.verb == problem && isNews {
			untold[c.alert.Key] = c.alert
			differs = true
		}
	}
	b.Untold = sortedByKey(untold)
	return b, differs
}
