package keys

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"
)

// This file switches a running cluster from plain text to encryption. An operator installs the
// key on each peer, because secrets must not be sent in plain text. A peer that has the key
// accepts both forms and still sends plain text. When all members have the key, they send
// encrypted messages. When all do that, they refuse plain text. Each peer announces its stage,
// signed with the key, so that unauthenticated senders cannot influence the switch.
//
// The switch does not wait for absent members, because they may never return. One that comes back
// during the switch finds members that refuse plain text. So a peer encrypts its messages to any
// member that sends it encrypted datagrams, and those members tell it their stage. This also
// helps a member that was restarted with the key too early.

const (
	minStageDuration      = 3 * time.Second      // least time in a stage, so that new members become known
	progressWait          = 3 * loopInterval / 2 // how long Keyring.Install waits to hear other members' stages
	finalAnnounceDuration = time.Minute          // how long the final stage is announced
	stalledAfter          = 30 * time.Second     // time in one stage after which Status.LaggingMembers is set

	// progressFanout is how many live members a peer sends its stage to per loopInterval, in
	// round-robin order. With that many live members or more, the stage is also gossiped, because
	// peers of version 0.3.0 always send to the same members and rely on gossip for the rest.
	progressFanout = 64
	// maxTrackedMembers bounds the maps of a switcher.
	maxTrackedMembers = 10_000
)

// switcher moves a cluster from plain text to encryption. ring.mu guards its maps.
type switcher struct {
	ring            *Keyring
	progress        map[uint64]progress         // last announced stage, by Member.Instance
	encryptingPeers map[netip.AddrPort]struct{} // the sources whose last datagram was encrypted
	cursor          int                         // round-robin position in the live members; used only by Keyring.loop
}

// begin begins the switch to encryption at this peer. It waits up to progressWait to
// learn which members have the key already.
func (sw *switcher) begin(ctx context.Context, k *Key) (Report, error) {
	report := Report{Fingerprint: k.fingerprint}
	note, err := sw.installFirst(k)
	own := sw.ring.ownOutcome()
	own.Note = note
	report.Members = append(report.Members, own)
	if err != nil {
		return report, err
	}
	deadline := time.Now().Add(progressWait)
	for len(sw.laggingMembers()) > 0 && time.Now().Before(deadline) && ctx.Err() == nil {
		if !sw.ring.sleep(progressWait / 20) {
			break
		}
	}
	report.Absent = sw.membersWithoutKey()
	return report, nil
}

// membersWithoutKey returns the sorted names of the members that may lack the key.
func (sw *switcher) membersWithoutKey() []string {
	out := append(sw.laggingMembers(), sw.ring.cfg.Members.Absent()...)
	slices.Sort(out)
	return out
}

// installFirst installs k as this peer's first key. While the switch is in stageAcceptEncrypted, k
// replaces a different key, which is assumed to be wrong: nothing is encrypted with it yet.
func (sw *switcher) installFirst(k *Key) (note string, err error) {
	sw.ring.changeMu.Lock()
	defer sw.ring.changeMu.Unlock()
	set := sw.ring.set.Load()
	switch {
	case len(set.keys) > 0 && set.keys[0].fingerprint == k.fingerprint:
	case len(set.keys) == 0 || set.stage == stageAcceptEncrypted:
		note = sw.ring.commit(&keySet{keys: []keyEntry{{Key: k}}, stage: stageAcceptEncrypted}, k)
		sw.ring.cfg.Logger.Info("gossip is being switched to encryption", "key", k.fingerprint)
	default:
		err = fmt.Errorf("%w; it began with another key, of fingerprint %s", ErrSwitching, set.keys[0].fingerprint)
	}
	return note, err
}

// laggingMembers returns the sorted names of the live members that have not reached this peer's
// stage.
func (sw *switcher) laggingMembers() []string {
	live := sw.ring.cfg.Members.Live()
	set := sw.ring.set.Load()
	sw.ring.mu.Lock()
	defer sw.ring.mu.Unlock()
	var out []string
	for _, m := range live {
		if !sw.progress[m.Instance].hasReached(set) {
			out = append(out, m.Name)
		}
	}
	slices.Sort(out)
	return out
}

// hasReached reports whether a member that announced p has the primary key of set, and is at the
// stage of set or a later one.
func (p progress) hasReached(set *keySet) bool {
	if len(set.keys) == 0 || p.fingerprint != set.keys[0].fingerprint {
		return false
	}
	return set.stage == stageAcceptEncrypted || p.stage == stageSendEncrypted || p.stage == stageStable
}

// advance enters the next stage if all members have reached the current one, and announces this
// peer's stage. Only Keyring.loop calls it.
func (sw *switcher) advance(now time.Time) {
	set := sw.ring.set.Load()
	sw.ring.mu.Lock()
	stageStart := sw.ring.stageStart
	sw.ring.mu.Unlock()
	switchOver := set.stage == stageStable && now.Sub(stageStart) > finalAnnounceDuration
	if stageStart.IsZero() || switchOver {
		return
	}
	if set.stage != stageStable && now.Sub(stageStart) > minStageDuration && len(sw.laggingMembers()) == 0 {
		set = sw.nextStage(set)
		if set.stage == stageStable {
			sw.ring.cfg.Logger.Info("gossip is encrypted, plain text is refused from now on", "key", set.keys[0].fingerprint)
		}
	}
	sw.announceProgress(set)
}

// nextStage enters the stage after set's and returns the new key set. If the keys have changed
// meanwhile, it returns set unchanged.
func (sw *switcher) nextStage(set *keySet) *keySet {
	next := set.clone()
	next.stage = stageSendEncrypted
	if set.stage == stageSendEncrypted {
		next.stage = stageStable
	}
	sw.ring.changeMu.Lock()
	defer sw.ring.changeMu.Unlock()
	if sw.ring.set.Load() != set {
		return set
	}
	sw.ring.commit(next, nil)
	return next
}

// announceProgress announces this peer's stage.
func (sw *switcher) announceProgress(set *keySet) {
	if sw.ring.stopping() {
		return
	}
	frame := sw.progressFrame(set)
	live := sw.ring.cfg.Members.Live()
	to := make([]Member, min(len(live), progressFanout))
	for i := range to {
		sw.cursor %= len(live)
		to[i] = live[sw.cursor]
		sw.cursor++
	}
	sw.ring.cfg.Members.SendDatagram(to, frame)
	if len(live) >= progressFanout {
		sw.ring.cfg.Members.Broadcast(progressBroadcastName(sw.ring.cfg.Members.Self().Instance), frame)
	}
}

// progressFrame returns the signed frame that announces this peer's stage.
func (sw *switcher) progressFrame(set *keySet) []byte {
	k := set.keys[0]
	return sw.ring.signFrame(k.Key, progress{sw.ring.cfg.Members.Self().Instance, set.stage, k.fingerprint}.encode())
}

// handleProgress records the stage of another member.
func (sw *switcher) handleProgress(b []byte) error {
	body, _, err := sw.ring.verifyFrame(b)
	if err != nil {
		return nil //nolint:nilerr // this peer does not have the key yet
	}
	p, err := parseProgress(body)
	if err != nil {
		return err
	}
	from, ok := sw.ring.cfg.Members.ByInstance(p.from)
	if !ok {
		return nil
	}
	set := sw.ring.set.Load()
	sw.ring.mu.Lock()
	old := sw.progress[p.from]
	stoppedAnnouncing := set.stage == stageStable && time.Since(sw.ring.stageStart) > finalAnnounceDuration
	sw.ring.mu.Unlock()
	// This peer no longer announces its stage, so answer a member that is still switching. The rate
	// limit of the key handoffs is reused for these answers.
	if stoppedAnnouncing && p.stage != stageStable && sw.ring.handoffs.tryReserve(oldKeySender{instance: p.from}) {
		sw.ring.cfg.Members.SendDatagram([]Member{from}, sw.progressFrame(set))
	}
	if old == p || old.rank() > p.rank() {
		return nil
	}
	sw.ring.mu.Lock()
	if len(sw.progress) >= maxTrackedMembers {
		clear(sw.progress) // members announce it again within a second
	}
	sw.progress[p.from] = p
	sw.ring.mu.Unlock()
	if len(sw.ring.cfg.Members.Live()) >= progressFanout {
		sw.ring.cfg.Members.Broadcast(progressBroadcastName(p.from), b)
	}
	return nil
}

// progressBroadcastName returns the name under which an instance's progress is broadcast, so that a
// newer broadcast replaces an older one.
func progressBroadcastName(instance uint64) string { return fmt.Sprintf("encryption %016x", instance) }

// rank returns the position of p's stage in the order in which a member passes the stages, or 0 if
// nothing was announced. The stage values lack this order: the final stage, stageStable, is 0.
func (p progress) rank() int {
	switch {
	case p.fingerprint == "":
		return 0
	case p.stage == stageAcceptEncrypted:
		return 1
	case p.stage == stageSendEncrypted:
		return 2
	}
	return 3
}

// peerEncrypts reports whether the last datagram from the peer at addr was encrypted. That matters
// only in stageAcceptEncrypted, so it returns false in other stages.
func (sw *switcher) peerEncrypts(set *keySet, addr netip.AddrPort) bool {
	if set.stage != stageAcceptEncrypted {
		return false
	}
	sw.ring.mu.Lock()
	defer sw.ring.mu.Unlock()
	_, ok := sw.encryptingPeers[addr]
	return ok
}

func (sw *switcher) setPeerEncrypts(addr netip.AddrPort, encrypts bool) {
	sw.ring.mu.Lock()
	defer sw.ring.mu.Unlock()
	if !encrypts {
		delete(sw.encryptingPeers, addr)
		return
	}
	if len(sw.encryptingPeers) >= maxTrackedMembers {
		clear(sw.encryptingPeers) // each sender is recorded again with its next datagram
	}
	sw.encryptingPeers[addr] = struct{}{}
}
