package paging

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/peerhq/peer/internal/base/warning"
)

// ownRules has the problems that PeerProblem leaves to another alert.
var ownRules = map[string][]string{
	"PeerMemberFailed":        {warning.Failed, warning.Unseen, warning.CutOff},
	"PeerMemberSuspect":       {warning.Suspect},
	"PeerMemberNotReturned":   {warning.NotReturned},
	"PeerServiceDown":         {warning.ServiceDown},
	"PeerRedisDown":           {warning.Redis, warning.RedisPassword, warning.RedisTLS},
	"PeerRedisNotRedundant":   {warning.RedisReplication, warning.RedisNoFailover, warning.MajorityTooLow},
	"PeerElectionDown":        {warning.ElectionStalled, warning.ElectionFailing, warning.NoCandidates},
	"PeerJobFailed":           {warning.JobFailed},
	"PeerJobOverdue":          {warning.JobOverdue},
	"PeerWorkUnwatched":       {warning.Unwatched},
	"PeerSuspensionForgotten": {warning.Suspension},
}

// pagesNobody has the problems that ordinary work causes: a restart of Redis, and a standby that fails its check.
var pagesNobody = []string{warning.RedisNewPrimary, warning.ServiceDegraded}

func TestEachProblemHasOneAlertOrIsLeftOutByName(t *testing.T) {
	rules := readFile(t, examples+"alerts.yml")
	_, catchAll, found := strings.Cut(rules, "- alert: PeerProblem\n")
	if !found {
		t.Fatal("alerts.yml has no rule PeerProblem")
	}
	var excluded []string
	for _, list := range regexp.MustCompile(`code!~"([^"]*)"`).FindAllStringSubmatch(catchAll, -1) {
		excluded = append(excluded, strings.Split(list[1], "|")...)
	}
	named := slices.Clone(pagesNobody)
	for alert, codes := range ownRules {
		named = append(named, codes...)
		if !strings.Contains(rules, "- alert: "+alert+"\n") {
			t.Errorf("alerts.yml has no rule %s, so nothing reports %v", alert, codes)
		}
	}
	for _, code := range excluded {
		if !slices.Contains(named, code) {
			t.Errorf("PeerProblem excludes %s, which has no other alert and is not left out by name", code)
		}
	}
	for _, code := range named {
		if !slices.Contains(excluded, code) {
			t.Errorf("PeerProblem fires for %s, which has its own alert or must page nobody", code)
		}
		if warning.Of(code).Severity < warning.Attention {
			t.Errorf("%s is not a problem, so no rule needs to name it", code)
		}
	}
}
