package cluster

import (
	"sync/atomic"
	"time"

	"github.com/peerhq/peer/cluster/internal/userevent"
)

// pulse holds the frequently changing data of a member, which is kept outside the immutable View:
// the time of its latest heartbeat and its round-trip time. The goroutine of the membership state
// machine (the core loop) writes it, and readers need no lock.
type pulse struct {
	lastHeartbeat atomic.Int64 // when the newest heartbeat was sent, in ns since base
	rtt           atomic.Int64 // ns
	base          time.Time    // when the local Cluster started
	loads         *loadTable   // shared by all members

	seenUserEvents userevent.Incoming // deduplicates user events; used only by the core loop
}

func newPulse(base time.Time, at time.Duration) *pulse {
	p := &pulse{base: base}
	p.lastHeartbeat.Store(int64(at))
	return p
}

// last returns when the member's latest heartbeat was sent.
func (p *pulse) last() time.Time { return p.base.Add(time.Duration(p.lastHeartbeat.Load())) }

// recordHeartbeat records a heartbeat that was sent at base+at, unless a later one is known.
func (p *pulse) recordHeartbeat(at time.Duration) {
	if int64(at) > p.lastHeartbeat.Load() {
		p.lastHeartbeat.Store(int64(at))
	}
}

// heartbeatLimit returns the heartbeat age that is never reached in a healthy cluster of n members.
// Members relay heartbeats in the acks of memberlist's pings, of which each sends one every two
// seconds, so ages grow with n. In a simulation with one ack a second and 5 % packet loss the
// greatest age was 11 s for 10 members, 18 s for 64, 37 s for 128, 114 s for 512 and 250 s for
// 1,024. The limit is more than twice that.
func heartbeatLimit(n int) time.Duration {
	return 30*time.Second + time.Duration(n)*500*time.Millisecond
}
