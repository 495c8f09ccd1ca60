package cluster

import (
	"github.com/peerhq/peer/cluster/internal/core"
	"github.com/peerhq/peer/cluster/internal/records"
	"github.com/peerhq/peer/cluster/internal/userevent"
)

// announcer updates the local member's record: its tags, services, drain state and user events.
// Only the goroutine of the core loop, which runs the membership state machine, uses its fields.
type announcer struct {
	*env
	loop      *coreLoop
	publisher *publisher

	calls userevent.Outgoing // numbers and expires the user events that this peer sends
}

// SetTags replaces this peer's tags. Like SetServices, SetDraining and Call it returns
// when this peer's own View shows the change, and does not wait for other members.
// Invalid tags are an error and change nothing. After Close it returns ErrClosed.
func (c *Cluster) SetTags(tags map[string]string) error {
	return c.announcer.announce(func(r *record) { r.Tags = tags })
}

// SetServices replaces this peer's services, and returns as SetTags does. Tags and services
// together may take 64 KiB.
func (c *Cluster) SetServices(services []Service) error {
	return c.announcer.announce(func(r *record) { r.Services = services })
}

// SetDraining sets whether this peer is draining: other members then send no new work to it or its
// services. It returns as SetTags does. The reason is shown to people and has at most 200 bytes.
func (c *Cluster) SetDraining(draining bool, reason string) error {
	return c.announcer.announce(func(r *record) {
		r.Draining = draining
		r.DrainReason = reason
	})
}

// announce applies change to the local record and broadcasts the result. It returns once the
// local View shows the change.
func (an *announcer) announce(change func(*record)) (err error) {
	if !an.loop.exec(func(*core.Core) { err = an.updateRecord(change) }) {
		return ErrClosed
	}
	return err
}

// updateRecord does the work of announce. It must run on the core loop's goroutine.
func (an *announcer) updateRecord(change func(*record)) error {
	info, _ := an.loop.core.Shown(an.loop.core.Self())
	r, _ := info.Data.(record)
	callsBefore := len(r.Calls)
	change(&r)
	r = r.clone()
	if err := r.validate(); err != nil {
		return err
	}
	body, err := encodeRecord(r)
	if err != nil && len(r.Calls) <= callsBefore {
		// Make room by dropping earlier user events; current members already have them.
		r.Calls = nil
		body, err = encodeRecord(r)
	}
	if err != nil {
		return err
	}
	an.loop.apply(an.loop.core.Step(an.now(), core.SetMetadata{Body: body, Data: r, Patch: records.BroadcastPatch(info.Body, body)}))
	an.publisher.publishNow()
	return nil
}

// newRecordServer returns a server that answers other members' requests for the records in lp's
// core.
func newRecordServer(lp *coreLoop) *records.Server {
	return records.NewServer(records.Config{
		WithTable:    func(f func(records.Table)) { lp.exec(func(k *core.Core) { f(k) }) },
		Spawn:        func(f func()) { lp.spawn(f) },
		SendDatagram: func(to core.Record, frame []byte) { lp.sender.outbox.send([]destination{destinationOf(to)}, frame) },
		SendStream: func(to core.Record, frame []byte) {
			if err := lp.session.Load().ml.SendReliable(destinationOf(to).node(), frame); err != nil {
				lp.logger.Debug("failed to send a requested record", "member", to.Name, "addr", to.Addr.String(), "err", err)
			}
		},
	})
}
