package doctor

import (
	"context"
	"encoding/json"

	"github.com/peerhq/peer/agent/internal/memberreport"
)

// maxReportBytes is the maximum size of an encoded report, in bytes. It must fit in a
// gossip frame of 64 KiB.
const maxReportBytes = 60 << 10

// Report returns this agent's memberreport.Report as JSON. If that exceeds maxReportBytes, it drops the
// long lists. It returns nil if the report still cannot be sent.
func (dr *Doctor) Report() []byte {
	s := memberreport.Report{
		Status: dr.cfg.Summary(), Unconnected: dr.cfg.Cluster.Stats().Unconnected,
		RedisMark: dr.prober.LatestMark(context.Background()), RedisPrimary: dr.prober.Primary(),
	}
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
