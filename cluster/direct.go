package cluster

import (
	"fmt"

	"github.com/peerhq/peer/cluster/internal/core"
	"github.com/peerhq/peer/cluster/internal/userevent"
)

// Tell sends a best-effort direct message of at most 1,024 bytes to the member m, which passes body
// to its Config.OnTold callback. The message is not acknowledged, and may be lost.
func (c *Cluster) Tell(m Member, body []byte) error {
	if len(body) > userevent.MaxDatagramBody {
		return fmt.Errorf("the message has %d bytes, but the limit is %d", len(body), userevent.MaxDatagramBody)
	}
	c.sender.outbox.send([]destination{{nodeName(m.Name, m.Instance), m.Addr}}, c.directFrame(m, body))
	return nil
}

// Stream is like Tell, but sends one message of up to 65,568 bytes over a new TCP connection. It
// returns once the bytes are written, which does not prove that m has received them. It fails
// unless m.Answers is true, which means that m runs with Config.Answers.
func (c *Cluster) Stream(m Member, body []byte) error {
	switch {
	case len(body) > userevent.MaxStreamBody:
		return fmt.Errorf("the message has %d bytes, but the limit is %d", len(body), userevent.MaxStreamBody)
	case !m.Answers:
		return fmt.Errorf("member %s does not support answers to events", m.Name)
	}
	return c.session.Load().ml.SendReliable(destination{nodeName(m.Name, m.Instance), m.Addr}.node(), c.directFrame(m, body))
}

func (c *Cluster) directFrame(m Member, body []byte) []byte {
	return userevent.DirectMessage{From: core.ID(c.instance()), To: core.ID(m.Instance), Body: body}.Frame()
}

// handleDirectMessage passes a message from another member's Tell or Stream to Config.OnTold.
func (rc *receiver) handleDirectMessage(b []byte) error {
	msg, err := userevent.ParseDirectMessage(b)
	if err == nil && rc.cfg.OnTold != nil && Instance(msg.To) == rc.instance() {
		rc.cfg.OnTold(Instance(msg.From), msg.Body)
	}
	return err
}
