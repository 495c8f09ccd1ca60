package cluster

import (
	"context"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/peerhq/peer/cluster/internal/core"
	"github.com/peerhq/peer/cluster/internal/keys"
	"github.com/peerhq/peer/internal/base/warning"
)

// newKeyring returns a keyring with the keys in Config.
func (c *Cluster) newKeyring() (*keys.Keyring, error) {
	return keys.New(keys.Config{
		Label: c.cfg.Label, Keys: c.cfg.Keys, File: c.cfg.KeyFile, Grace: c.cfg.KeyGrace,
		Members: keyMembers{c}, FS: c.cfg.FS, Now: c.cfg.Now, Rand: c.cfg.Rand, Logger: c.logger,
	})
}

// keyMembers implements keys.Members. It gives the keyring the member list and the means to send to
// members. It reads the immutable View, so it takes no lock.
type keyMembers struct{ c *Cluster }

var _ keys.Members = keyMembers{}

func keyMember(m Member) keys.Member {
	return keys.Member{Name: m.Name, Instance: uint64(m.Instance), Addr: m.Addr}
}

func (k keyMembers) Self() keys.Member { return keyMember(k.c.Self()) }

// Live returns the other members that are alive or suspect.
func (k keyMembers) Live() []keys.Member {
	var out []keys.Member
	for _, m := range k.c.View().Members {
		if !m.Self && (m.State == Alive || m.State == Suspect) {
			out = append(out, keyMember(m))
		}
	}
	return out
}

// Absent returns the sorted names of the members that have failed or left, or that are remembered
// from an earlier run and have not been seen since.
func (k keyMembers) Absent() []string {
	var out []string
	for _, m := range k.c.View().Members {
		if m.State == Failed || m.State == Left {
			out = append(out, m.Name)
		}
	}
	for _, r := range k.c.Stats().Unseen {
		out = append(out, r.Name)
	}
	slices.Sort(out)
	return slices.Compact(out)
}

func (k keyMembers) ByInstance(instance uint64) (keys.Member, bool) {
	return k.newest(func(m Member) bool { return uint64(m.Instance) == instance })
}

func (k keyMembers) ByAddr(addr netip.AddrPort) (keys.Member, bool) {
	return k.newest(func(m Member) bool { return m.Addr == addr })
}

// newest returns the latest instance among the other members that satisfy match.
func (k keyMembers) newest(match func(Member) bool) (out keys.Member, ok bool) {
	for _, m := range k.c.View().Members {
		if !m.Self && match(m) && uint64(m.Instance) > out.Instance {
			out = keyMember(m)
			ok = true
		}
	}
	return out, ok
}

func (k keyMembers) SendDatagram(to []keys.Member, frame []byte) {
	var all []destination
	for _, m := range to {
		all = append(all, destination{nodeName(m.Name, Instance(m.Instance)), m.Addr})
	}
	k.c.sender.outbox.send(all, frame)
}

// Broadcast gossips frame to all members. It replaces any queued frame with the same owner.
func (k keyMembers) Broadcast(owner string, frame []byte) {
	k.c.broadcasts.QueueBroadcast(broadcast{key: owner, frame: frame})
}

func (k keyMembers) SendStream(ctx context.Context, to keys.Member, frame []byte, key *keys.Key) error {
	return k.c.port.Send(ctx, to.Addr, frame, key)
}

// onOldKey is called by the gossip port for each message encrypted with a key that is being
// replaced. If the message is a memberlist push/pull, state is its application payload (the user
// state).
func (c *Cluster) onOldKey(fingerprint string, from netip.AddrPort, state []byte) {
	c.keys.HandleOldKey(fingerprint, from, uint64(stateSender(state)))
}

// stateSender returns the instance that sent the user state of a push/pull, or zero if state is
// malformed. A prefix of the state is enough, because the member table comes first.
func stateSender(state []byte) Instance {
	const headerSize = 1 + 8 // frame kind and sender
	_, n := binary.Uvarint(state)
	if n <= 0 || len(state) < n+headerSize || state[n] != core.FrameTable {
		return 0
	}
	return Instance(binary.BigEndian.Uint64(state[n+1:]))
}

// keyWarnings returns the warnings about the gossip keys.
func (c *Cluster) keyWarnings(s keys.Status) []Warning {
	var out []Warning
	switch names := s.LaggingMembers; {
	case len(names) > 0:
		more := ""
		if n := len(names) - 10; n > 0 {
			names = names[:10]
			more = fmt.Sprintf(" and %d more", n)
		}
		out = append(out, Warning{
			Code: warning.GossipSealing, Text: "gossip is not encrypted yet: the key is missing at " + strings.Join(names, ", ") + more,
			Fix: "install the key there with: peer keyring install",
		})
	case s.Switching:
		out = append(out, Warning{Code: warning.GossipSealing, Text: "gossip is being switched to encryption", Fix: "wait until this warning clears"})
	case !s.Encrypted && !c.advertised().Addr().IsLoopback():
		out = append(out, Warning{
			Code: warning.GossipUnencrypted, Text: "gossip is not encrypted: whoever reaches " + c.advertised().String() + " can forge members",
			Fix: "`peer help keys` says how to encrypt it",
		})
	}
	if s.FileErr != nil {
		out = append(out, Warning{
			Code: warning.KeyFile, Text: "the gossip keys have changed and the key file has not: " + s.FileErr.Error(),
			Fix: "let this user write to " + c.cfg.KeyFile +
				" and its directory, or free up disk space; the write is retried every 30 seconds. If the file is read-only, put the current keys in it yourself (`peer help keys`)",
		})
	}
	return out
}
