package cluster

import (
	"encoding/binary"
	"fmt"

	"github.com/peerhq/peer/cluster/internal/core"
)

// maxTold is the most bytes of a message, which must fit into one datagram.
const maxTold = 1024

// Tell sends body, at most 1,024 bytes, to one member, which passes it to its
// Config.OnTold. It is sent as a datagram and may be lost.
func (c *Cluster) Tell(m Member, body []byte) error {
	if len(body) > maxTold {
		return fmt.Errorf("%d bytes for a member, at most %d fit", len(body), maxTold)
	}
	frame := binary.BigEndian.AppendUint64([]byte{frameTold}, uint64(c.instance()))
	frame = binary.BigEndian.AppendUint64(frame, uint64(m.Instance)) // nobody else takes it, should it be recorded
	c.sender.out.send([]destination{{nodeName(m.Name, m.Instance), m.Addr}}, append(frame, body...))
	return nil
}

// told handles a message of another member's Tell.
func (rc *receiver) told(b []byte) error {
	if len(b) < 16 || len(b) > 16+maxTold {
		return fmt.Errorf("%w: word of a member", core.ErrWire)
	}
	if to := Instance(binary.BigEndian.Uint64(b[8:])); rc.cfg.OnTold != nil && to == rc.instance() {
		rc.cfg.OnTold(Instance(binary.BigEndian.Uint64(b)), b[16:])
	}
	return nil
}
