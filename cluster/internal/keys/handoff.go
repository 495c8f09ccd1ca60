package keys

import (
	"net/netip"
	"sync"
	"time"
)

// A member that was down during a key rotation comes back with the old key. That key is accepted
// for a grace period. A member that receives a message encrypted with it sends the sender the new
// primary key, the one that now encrypts. This is called a handoff.

const (
	handoffInterval = 5 * time.Second // minimum time between two handoffs to one member
	maxHandoffs     = 10_000          // bounds the remembered senders, because source addresses can be forged
)

// handoffs sends the new primary key to members that still use an old key.
type handoffs struct {
	ring *Keyring

	mu          sync.Mutex
	lastHandoff map[oldKeySender]time.Time // time of the last handoff per sender, for rate limiting
}

// oldKeySender is the sender of a message with an old key. Either field may be zero.
type oldKeySender struct {
	addr     netip.AddrPort
	instance uint64 // the ID of one run of a member
}

// HandleOldKey must be called for each message encrypted with a key that is being replaced. It
// sends the new key to the sender in the background, and does not block. fingerprint identifies the
// old key. from and instance identify the sender, and either may be zero.
func (r *Keyring) HandleOldKey(fingerprint string, from netip.AddrPort, instance uint64) {
	s := oldKeySender{from, instance}
	if !r.handoffs.tryReserve(s) {
		return
	}
	r.spawn(func() {
		// Retry the lookup: this call comes before the message is processed, and that message may
		// be the one that introduces its sender as a member.
		for range 3 {
			if m, ok := r.handoffs.findMember(s); ok {
				r.handoffs.handOff(m, fingerprint)
				return
			}
			if !r.sleep(resendAfter / 10) {
				return
			}
		}
		r.handoffs.release(s)
	})
}

// findMember returns the member that sent a message.
func (ho *handoffs) findMember(s oldKeySender) (Member, bool) {
	if s.instance != 0 {
		return ho.ring.cfg.Members.ByInstance(s.instance)
	}
	return ho.ring.cfg.Members.ByAddr(s.addr)
}

// handOff sends m the primary key, encrypted with the old key of this fingerprint.
func (ho *handoffs) handOff(m Member, fingerprint string) {
	set := ho.ring.set.Load()
	i := set.find(fingerprint)
	if i < 0 || !set.keys[i].IsOld() {
		return
	}
	oldKey := set.keys[i].Key
	graceLeft := max(0, set.keys[i].until.Sub(ho.ring.cfg.Now()))
	cmd := command{
		from: ho.ring.cfg.Members.Self().Instance, epoch: set.epoch, op: opRotate, key: set.keys[0].raw, grace: uint32(graceLeft / time.Second),
	}
	if err := ho.ring.cfg.Members.SendStream(ho.ring.ctx, m, ho.ring.signFrame(oldKey, cmd.encode()), oldKey); err != nil {
		ho.ring.cfg.Logger.Debug("failed to send the new gossip key", "member", m.Name, "addr", m.Addr.String(), "err", err)
		return
	}
	ho.ring.cfg.Logger.Info("sent the new gossip key to a member that was still using the old one",
		"member", m.Name, "addr", m.Addr.String(), "key", set.keys[0].fingerprint)
}

// tryReserve reports whether a handoff to s is allowed now, and if so blocks further ones for
// handoffInterval.
func (ho *handoffs) tryReserve(s oldKeySender) bool {
	ho.mu.Lock()
	defer ho.mu.Unlock()
	now := time.Now()
	if at, ok := ho.lastHandoff[s]; ok && now.Sub(at) < handoffInterval {
		return false
	}
	if len(ho.lastHandoff) > maxHandoffs {
		clear(ho.lastHandoff)
	}
	ho.lastHandoff[s] = now
	return true
}

// release undoes tryReserve, so that the next message from s may cause a handoff at once.
func (ho *handoffs) release(s oldKeySender) {
	ho.mu.Lock()
	defer ho.mu.Unlock()
	delete(ho.lastHandoff, s)
}
