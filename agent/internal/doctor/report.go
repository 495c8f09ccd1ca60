package doctor

import (
	"context"
	"encoding/json"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cluster"
)

// maxReportBytes is the maximum size of an encoded memberReport, in bytes. It must fit in a
// gossip frame of 64 KiB.
const maxReportBytes = 60 << 10

// A memberReport is the status that a member sends to another member that probes it.
type memberReport struct {
	api.Status
	RedisMark    uint64   `json:"redis_mark,omitempty"`    // the latest mark in the member's Redis; 0 if unknown
	Unconnected  []string `json:"unconnected,omitempty"`   // the members that its warning no_connection names
	RedisPrimary string   `json:"redis_primary,omitempty"` // the server that its Sentinels name, if any
}

// parseReport decodes the report in r. ok is false unless the report can also be encoded again
// for the API response: encoding/json parses some times that it refuses to write.
func parseReport(r cluster.Reach) (out memberReport, ok bool) {
	err := json.Unmarshal(r.Report, &out)
	if err == nil {
		_, err = json.Marshal(out)
	}
	return out, err == nil && out.Schema == api.SchemaStatus
}

// Report returns this agent's memberReport as JSON. If that exceeds maxReportBytes, it drops the
// long lists. It returns nil if the report still cannot be sent.
func (dr *Doctor) Report() []byte {
	s := memberReport{dr.cfg.Summary(), dr.redisMark(context.Background(), latestMark), dr.cfg.Cluster.Stats().Unconnected, dr.lockPlace().primary}
	b, err := json.Marshal(s)
	if err == nil && len(b) > maxReportBytes {
		s.Cluster.Seeds = nil
		s.Cluster.Unseen = nil
		s.Services.Down = nil
		s.Services.Drained = nil
		s.Verdict.Reasons = nil
		s.Verdict.Problems = nil
		s.Elections.Stalled = nil
		s.Expected.Problems = nil
		b, err = json.Marshal(s)
	}
	if err != nil || len(b) > maxReportBytes {
		return nil
	}
	return b
}
