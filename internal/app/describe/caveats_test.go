package describe

import (
	"strings"
	"testing"

	"github.com/peerhq/peer/agent/api"
)

func TestUnconfirmedWorkIsTheLastCaveat(t *testing.T) {
	s := api.Status{Expected: api.StatusExpected{Unconfirmed: []string{"scheduler"}}}
	if got, want := Caveats(s), "scheduler is unconfirmed"; got != want {
		t.Errorf("Caveats = %q, want %q", got, want)
	}
	s.Expected.Unconfirmed = []string{"backup", "scheduler"}
	s.Verdict.Problems = []api.StatusProblem{Raise("job_failed", "x", "", "")}
	if got, want := Caveats(s), "1 job needs attention and backup, scheduler are unconfirmed"; got != want {
		t.Errorf("Caveats = %q, want %q", got, want)
	}
}

func TestCaveatsNameEachKindOfProblemOnce(t *testing.T) {
	for codes, want := range map[string]string{
		"failed service_down":                 "",
		"redis_replication redis_no_failover": "a Redis server is missing; Redis may be unable to fail over",
		"not_heard packets_lost":              "heartbeats are being lost",
		"job_failed service_degraded":         "1 job needs attention; 1 service is degraded",
		"election_failing no_candidates":      "2 elections need attention",
		"job_overdue election_failing":        "1 job and 1 election need attention",
		"service_degraded service_degraded":   "2 services are degraded",
		"of_another_release":                  "its own text",
	} {
		var v api.Verdict
		for code := range strings.FieldsSeq(codes) {
			v.Problems = append(v.Problems, Raise(code, "x", "its own text", ""))
		}
		if got := strings.Join(RankedCaveats(api.Status{Verdict: v}), "; "); got != want {
			t.Errorf("Caveats with the problems %s = %q, want %q", codes, got, want)
		}
	}
}
