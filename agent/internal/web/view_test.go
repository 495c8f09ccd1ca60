package web

import (
	"testing"

	"github.com/peerhq/peer/agent/api"
)

func TestGossipSummaryOnPageAgreesWithGossipHealthCheck(t *testing.T) {
	for result, want := range map[api.CheckResult]string{api.CheckPass: "healthy", api.CheckWarn: "degraded"} {
		st := api.Status{Checks: []api.Check{{Name: "gossip", Status: result}, {Name: "redis", Status: api.CheckWarn}}}
		if got := gossipFact(st).Value; got != want {
			t.Errorf("gossipFact with the check at %s = %q, want %q", result, got, want)
		}
	}
}
