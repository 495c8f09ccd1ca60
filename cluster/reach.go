package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/cluster/internal/core"
	"github.com/peerhq/peer/cluster/internal/keys"
	"github.com/peerhq/peer/cluster/internal/probe"
)

// Reach is the result of Cluster.Reach for one member.
type Reach struct {
	Member Member
	Err    error // why no TCP connection to the member could be opened
	Asked  bool  // false if time ran out before the member was probed

	Answered bool // at least one reply arrived; otherwise the fields below are unknown
	ToTCP    bool // TCP from this peer to the member works
	FromTCP  bool // TCP from the member to this peer works
	ToUDP    bool // UDP from this peer to the member works
	FromUDP  bool // UDP from the member to this peer works
	Long     bool // datagrams of maximum size pass in both directions

	RTT   time.Duration // round-trip time of the fastest reply
	Ahead time.Duration // how far its wall clock is ahead of ours, with an error of up to RTT/2
	Key   string        // fingerprint of its primary gossip key, "" if it has none
	// Report is the result of the member's Config.Report.
	Report json.RawMessage
}

// Reach tests the network paths between this peer and each of members. A member that answers
// takes a few round trips, any other five seconds. Reach returns after at most 20 s; Asked is
// false for members that were not tested by then.
func (c *Cluster) Reach(ctx context.Context, members []Member) []Reach {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.port.Context(), cancel)()
	targets := make([]probe.Target, len(members))
	for i, m := range members {
		targets[i] = probe.Target{Name: nodeName(m.Name, m.Instance), Addr: m.Addr}
	}
	out := make([]Reach, len(members))
	for i, r := range c.prober.Reach(ctx, targets) {
		out[i] = Reach{
			Member: members[i], Err: r.Err, Asked: r.Asked, Answered: r.Answered,
			ToTCP: r.ToTCP, FromTCP: r.FromTCP, ToUDP: r.ToUDP, FromUDP: r.FromUDP, Long: r.Long,
			RTT: r.RTT, Ahead: r.Ahead, Key: r.Key, Report: r.Report,
		}
	}
	return out
}

func newProber(rc *receiver) *probe.Prober {
	// memberlist adds a type byte, and the port a label and encryption.
	overhead := keys.Overhead + len(rc.cfg.Label) + 3
	return probe.New(probeHost{rc}, probe.Config{Now: rc.cfg.Now, Report: rc.cfg.Report, Overhead: overhead})
}

// probeHost adapts a Cluster to the probe.Host interface.
type probeHost struct{ *receiver }

func (h probeHost) Self() core.ID        { return core.ID(h.instance()) }
func (h probeHost) Key() string          { return h.keys.Status().Primary }
func (h probeHost) Spawn(f func())       { h.spawn(f) }
func (h probeHost) Logger() hclog.Logger { return h.logger }

func (h probeHost) Locate(id core.ID) (probe.Target, bool) {
	var rec core.Record
	h.loop.exec(func(k *core.Core) { rec, _ = k.Lookup(id) })
	return probe.Target{Name: nodeName(rec.Name, Instance(id)), Addr: rec.Addr}, rec.Addr.IsValid()
}

func (h probeHost) Stream(to probe.Target, frame []byte) error {
	a := h.port.NewJoinAttempt()
	defer a.Done()
	if err := h.session.Load().ml.SendReliable(destination{a.Name, to.Addr}.node(), frame); err != nil {
		return errors.Unwrap(a.Explain(to.Addr, err)) // the caller knows the address
	}
	return nil
}

func (h probeHost) Datagram(to probe.Target, frame []byte) error {
	return h.session.Load().ml.SendBestEffort(destination{to.Name, to.Addr}.node(), frame)
}

// Answer runs f on a goroutine, or drops it if too many replies are in flight.
func (h probeHost) Answer(f func()) {
	select {
	case h.replySlots <- struct{}{}:
	default:
		return
	}
	started := h.spawn(func() {
		defer func() { <-h.replySlots }()
		f()
	})
	if !started {
		<-h.replySlots
	}
}
