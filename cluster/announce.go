package cluster

import (
	"github.com/peerhq/peer/cluster/internal/core"
	"github.com/peerhq/peer/cluster/internal/records"
	"github.com/peerhq/peer/cluster/internal/userevent"
)

// announcer changes the record of this peer. Only the owner of the core uses its fields.
type announcer struct {
	*env
	owner     *owner
	publisher *publisher

	calls userevent.Outgoing
}

// SetTags replaces this peer's tags. Like SetServices, SetDraining and Call it returns
// when this peer's own View shows the change, and does not wait for other members.
// Invalid tags are an error and change nothing. After Close it returns ErrClosed.
func (c *Cluster) SetTags(tags map[string]string) error {
	return c.announcer.announce(func(r *record) { r.Tags = tags })
}

// SetServices replaces this peer's services; see SetTags. Tags and services together may
// take 64 KiB.
func (c *Cluster) SetServices(services []Service) error {
	return c.announcer.announce(func(r *record) { r.Services = services })
}

// SetDraining sets whether other members send new work to this peer and its services; see
// SetTags. The reason is shown to people and has at most 200 bytes.
func (c *Cluster) SetDraining(draining bool, reason string) error {
	return c.announcer.announce(func(r *record) {
		r.Draining = draining
		r.DrainReason = reason
	})
}

// announce changes this peer's own record and sends it to everybody. It returns when the
// own View shows the change.
func (an *announcer) announce(change func(*record)) (err error) {
	if !an.owner.ask(func(*core.Core) { err = an.amend(change) }) {
		return ErrClosed
	}
	return err
}

// amend is announce for the goroutine that owns the core.
func (an *announcer) amend(change func(*record)) error {
	i, _ := an.owner.core.Shown(an.owner.core.Self())
	r, _ := i.Data.(record)
	calls := len(r.Calls)
	change(&r)
	r = r.clone()
	if err := r.validate(); err != nil {
		return err
	}
	body, err := encodeRecord(r)
	if err != nil && len(r.Calls) <= calls {
		r.Calls = nil // all who were here have them
		body, err = encodeRecord(r)
	}
	if err != nil {
		return err
	}
	an.owner.carryOut(an.owner.core.Step(an.now(), core.SetRecord{Body: body, Data: r, Patch: records.Change(i.Body, body)}))
	an.publisher.publishNow()
	return nil
}

// newRecordServer returns the server for the records in the core of o.
func newRecordServer(o *owner) *records.Server {
	return records.NewServer(records.Config{
		Read:  func(f func(records.Table)) { o.ask(func(k *core.Core) { f(k) }) },
		Spawn: func(f func()) { o.spawn(f) },
		Send:  func(to core.Rec, frame []byte) { o.sender.out.send([]destination{destinationOf(to)}, frame) },
		Stream: func(to core.Rec, frame []byte) {
			if err := o.session.Load().ml.SendReliable(destinationOf(to).node(), frame); err != nil {
				o.logger.Debug("answer for a record", "member", to.Name, "addr", to.Addr.String(), "err", err)
			}
		},
	})
}
