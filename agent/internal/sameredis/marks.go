package sameredis

import (
	"context"
	"time"

	"github.com/peerhq/peer/agent/internal/memberreport"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/lockclient"
)

// markTimeout bounds each Redis call that writes or reads a mark. A mark is the fencing token
// of a test lock; members compare marks to verify that they use the same Redis. The timeout is
// short because another member waits only five seconds for this agent's report.
const markTimeout = time.Second

// A MarkRange holds the marks that this agent read from Redis before and after it probed other
// members. A mark is the fencing token of a test lock (see lockclient.Client.Mark). A member
// that shares this agent's locks reports a mark within the range, however its Redis URL is
// spelt.
type MarkRange struct{ First, Last uint64 }

// A Prober compares this agent's Redis with that of other members. It keeps no state.
type Prober struct {
	Name     string // of this member
	Cluster  *cluster.Cluster
	Redis    lockclient.Config          // the settings of Locks
	Locks    *lockclient.Client         // nil without Redis
	Forecast func() lockclient.Forecast // returns the last forecast of Locks; may be nil
}

// LatestMark returns the mark for this agent's own report, or 0 if its Redis does not work.
func (p Prober) LatestMark(ctx context.Context) uint64 { return p.redisMark(ctx, latestMark) }

// Probe tests the connections to members and fetches their reports. It writes a new mark to
// Redis before the probes, and reads the latest mark after them.
func (p Prober) Probe(ctx context.Context, members []cluster.Member) ([]cluster.Reach, MarkRange) {
	first := p.redisMark(ctx, (*lockclient.Client).Mark)
	results := p.Cluster.Reach(ctx, members)
	return results, MarkRange{first, p.redisMark(ctx, (*lockclient.Client).Marked)}
}

// excludes reports whether the mark in remote lies outside m, which proves that the member who sent
// remote stores its locks elsewhere. It returns false if a mark is missing, or Redis has lost data
// meanwhile.
func (m MarkRange) excludes(remote memberreport.Report) bool {
	known := m.First != 0 && m.Last >= m.First && remote.RedisMark != 0
	outside := remote.RedisMark < m.First || remote.RedisMark > m.Last
	return known && outside
}

// redisMark calls read, which is Client.Mark (write a new mark) or Client.Marked (read the latest
// mark), and returns the mark. It returns 0 if Redis is not configured, is down or fails.
func (p Prober) redisMark(ctx context.Context, read func(*lockclient.Client, context.Context) (uint64, error)) uint64 {
	if p.Locks == nil || !p.Locks.Stats().Up {
		return 0
	}
	ctx, cancel := context.WithTimeout(ctx, markTimeout)
	defer cancel()
	mark, err := read(p.Locks, ctx)
	if err != nil {
		return 0
	}
	return mark
}

// latestMark is Client.Marked, but writes a mark if there is none. A member that has just written one to the
// same Redis would have left it there, so the new one shows it that the two differ.
func latestMark(c *lockclient.Client, ctx context.Context) (uint64, error) {
	mark, err := c.Marked(ctx)
	if err != nil || mark != 0 {
		return mark, err
	}
	return c.Mark(ctx)
}
