package cron

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
)

// A result is how the process of a job has ended.
type result struct {
	Code    int
	Message string // empty if there is nothing to tell
	name    string
}

// maxNamed bounds the names in a line about many jobs.
const maxNamed = 10

// summarize returns a line for each result with a message. All jobs that the agent, Redis or the settings have kept from
// deciding share one line.
func summarize(results []result) (lines []string) {
	var undecided []string
	cause := ""
	for _, r := range results {
		switch {
		case r.Message == "":
		case slices.Contains([]int{exit.Unavailable, exit.Refused, exit.Config}, r.Code):
			undecided = append(undecided, r.name)
			cause = cmp.Or(cause, r.Message)
		default:
			lines = append(lines, r.Message)
		}
	}
	if more := len(undecided) - maxNamed; more > 0 {
		undecided = append(undecided[:maxNamed], fmt.Sprintf("and %d more", more))
	}
	if cause != "" {
		lines = append(lines, fmt.Sprintf("%s; so %s did not run on this host", cause, strings.Join(undecided, ", ")))
	}
	return lines
}

// outageRepeat is how long a host keeps silent about a job that it has named in an outage. Otherwise a job of every
// minute would cause 60 mails an hour from each host.
const outageRepeat = time.Hour

// withoutKnownOutages leaves out the results about an outage whose jobs have been named within outageRepeat, and
// remembers the others for the file at path.
func withoutKnownOutages(path string, results []result, now time.Time) []result {
	isOutage := func(r result) bool { return r.Code == exit.Unavailable && r.Message != "" }
	if !slices.ContainsFunc(results, isOutage) {
		return results
	}
	memory := memoryOf[map[string]time.Time](path, "outages")
	named := map[string]time.Time{}
	maps.Copy(named, memory.load())
	maps.DeleteFunc(named, func(_ string, at time.Time) bool { return now.Sub(at).Abs() >= outageRepeat })
	news := slices.DeleteFunc(slices.Clone(results), func(r result) bool { return isOutage(r) && !named[r.name].IsZero() })
	for _, r := range news {
		if isOutage(r) {
			named[r.name] = now
		}
	}
	memory.store(named)
	return news
}
