package describe

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/peerhq/peer/agent/api"
)

func TestEveryStatusWarningIsAssignedToTheHeadlineOrNot(t *testing.T) {
	source, err := os.ReadFile("../../base/warning/warning.go")
	if err != nil {
		t.Fatal(err)
	}
	ofStatus, _, _ := strings.Cut(string(source), "// Findings of peer doctor")
	codes := regexp.MustCompile(`= "(\w+)"`).FindAllStringSubmatch(ofStatus, -1)
	if len(codes) == 0 {
		t.Fatal("found no warning codes")
	}
	for _, code := range codes {
		if _, decided := warningCaveats[code[1]]; !decided {
			t.Errorf("the warning %s has no row in warningCaveats: decide whether it turns the headline amber", code[1])
		}
	}
}

func TestCaveatsNameMissingRedundancyOnce(t *testing.T) {
	for codes, want := range map[string]string{
		"gossip_unencrypted stalled":          "",
		"redis_replication redis_no_failover": "a Redis server is missing and Redis may be unable to fail over",
		"redis_new_primary redis_replication": "a Redis server is missing and jobs and other locks with a long time to live are still paused",
		"majority_too_low":                    "Redis has too many servers",
		"not_heard packets_lost":              "heartbeats are being lost",
	} {
		var s api.Status
		for code := range strings.FieldsSeq(codes) {
			s.Warnings = append(s.Warnings, api.Warning{Code: code})
		}
		if got := Caveats(s); got != want {
			t.Errorf("Caveats with the warnings %s = %q, want %q", codes, got, want)
		}
	}
}
