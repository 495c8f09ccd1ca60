package keys

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"
)

// A cluster in plain text is switched to encryption while it runs. An operator installs
// the key on each peer, because secrets must not be sent in plain text. A peer that has
// the key accepts both forms and still sends plain text. When all have the key, they send
// encrypted messages. When all do that, they refuse plain text. Each peer announces its
// stage, signed with the key, so that strangers cannot influence the switch.
//
// Members that are absent are not waited for, because they may never return. One that comes
// back during the switch finds members that refuse plain text. So a peer answers those that
// send encrypted datagrams in the same way, and they tell it their stage. The same helps a
// member that was restarted with the key too early.

const (
	stageDwell = 3 * time.Second  // the least time in each stage, so that new members are known
	stageHear  = 3 * tick / 2     // how long Install waits for the progress of others
	stageTalk  = time.Minute      // how long the last stage is announced
	stageLong  = 30 * time.Second // after so long in a stage Status.Stalled names the members that are missing

	// direct is how many live members a peer sends its progress to directly; gossip
	// spreads it to the others.
	direct = 64
	// maxReached bounds the remembered progress of members.
	maxReached = 10_000
)

// beginSwitch begins the switch to encryption at this peer. It waits up to stageHear to
// learn which members have the key already.
func (r *Keyring) beginSwitch(ctx context.Context, k *Key) (Report, error) {
	report := Report{Fingerprint: k.fingerprint}
	note, err := r.installFirst(k)
	own := r.ownOutcome()
	own.Note = note
	report.Members = append(report.Members, own)
	if err != nil {
		return report, err
	}
	for end := time.Now().Add(stageHear); len(r.behind()) > 0 && time.Now().Before(end) && ctx.Err() == nil && r.sleep(stageHear/20); {
	}
	report.Absent = r.lacking()
	return report, nil
}

// lacking returns the sorted names of the members that may lack the key.
func (r *Keyring) lacking() []string {
	out := append(r.behind(), r.cfg.Members.Absent()...)
	slices.Sort(out)
	return out
}

// installFirst installs k as this peer's first key. Until all members have the same one it
// replaces another, which was the wrong one: nothing is encrypted with it yet.
func (r *Keyring) installFirst(k *Key) (note string, err error) {
	r.changing.Lock()
	defer r.changing.Unlock()
	set := r.set.Load()
	switch {
	case len(set.keys) > 0 && set.keys[0].fingerprint == k.fingerprint:
	case len(set.keys) == 0 || set.stage == stageAccept:
		note = r.change(&keySet{keys: []heldKey{{Key: k}}, stage: stageAccept}, k)
		r.cfg.Logger.Info("gossip is being switched to encryption", "key", k.fingerprint)
	default:
		err = fmt.Errorf("%w; it began with another key, of fingerprint %s", ErrSwitching, set.keys[0].fingerprint)
	}
	return note, err
}

// behind returns the sorted names of the live members that have not reached this peer's
// stage.
func (r *Keyring) behind() []string {
	live := r.cfg.Members.Live()
	set := r.set.Load()
	r.mu.Lock()
	defer r.mu.Unlock()
	var out []string
	for _, m := range live {
		if !r.reached[m.Instance].reached(set) {
			out = append(out, m.Name)
		}
	}
	slices.Sort(out)
	return out
}

// reached reports whether a member with this progress has reached the stage of set.
func (p progress) reached(set *keySet) bool {
	if len(set.keys) == 0 || p.fingerprint != set.keys[0].fingerprint {
		return false
	}
	return set.stage == stageAccept || p.stage == stageSend || p.stage == stageStrict
}

// advance enters the next stage if all members have reached the present one, and
// announces this peer's stage. Only loop calls it.
func (r *Keyring) advance(now time.Time) {
	set := r.set.Load()
	r.mu.Lock()
	staged := r.staged
	r.mu.Unlock()
	if staged.IsZero() || set.stage == stageStrict && now.Sub(staged) > stageTalk {
		return
	}
	if set.stage != stageStrict && now.Sub(staged) > stageDwell && len(r.behind()) == 0 {
		set = r.step(set)
		if set.stage == stageStrict {
			r.cfg.Logger.Info("gossip is encrypted, plain text is refused from now on", "key", set.keys[0].fingerprint)
		}
	}
	r.tellProgress(set)
}

// step enters the stage after set's, unless the keys have changed, and returns the set in
// force.
func (r *Keyring) step(set *keySet) *keySet {
	next := set.clone()
	if next.stage = stageSend; set.stage == stageSend {
		next.stage = stageStrict
	}
	r.changing.Lock()
	defer r.changing.Unlock()
	if r.set.Load() != set {
		return set
	}
	r.change(next, nil)
	return next
}

// tellProgress announces this peer's stage.
func (r *Keyring) tellProgress(set *keySet) {
	if r.ending() {
		return
	}
	frame := r.progressFrame(set)
	live := r.cfg.Members.Live()
	r.cfg.Members.Tell(live[:min(len(live), direct)], frame)
	if len(live) >= direct {
		r.cfg.Members.Broadcast(progressOwner(r.cfg.Members.Self().Instance), frame)
	}
}

// progressFrame returns the frame that tells this peer's stage.
func (r *Keyring) progressFrame(set *keySet) []byte {
	k := set.keys[0]
	return r.signFrame(k.Key, progress{r.cfg.Members.Self().Instance, set.stage, k.fingerprint}.encode())
}

// takeProgress records the stage of another member.
func (r *Keyring) takeProgress(b []byte) error {
	body, _, err := r.verifyFrame(b)
	if err != nil {
		return nil //nolint:nilerr // this peer does not have the key yet
	}
	p, err := parseProgress(body)
	if err != nil {
		return err
	}
	from, ok := r.cfg.Members.Instance(p.from)
	if !ok {
		return nil
	}
	set := r.set.Load()
	r.mu.Lock()
	old := r.reached[p.from]
	done := set.stage == stageStrict && time.Since(r.staged) > stageTalk
	r.mu.Unlock()
	if done && p.stage != stageStrict && r.claim(source{instance: p.from}) {
		r.cfg.Members.Tell([]Member{from}, r.progressFrame(set))
	}
	if old == p || old.rank() > p.rank() {
		return nil
	}
	r.mu.Lock()
	if len(r.reached) >= maxReached {
		clear(r.reached) // members announce it again within a second
	}
	r.reached[p.from] = p
	r.mu.Unlock()
	if len(r.cfg.Members.Live()) >= direct {
		r.cfg.Members.Broadcast(progressOwner(p.from), b)
	}
	return nil
}

func progressOwner(instance uint64) string { return fmt.Sprintf("encryption %016x", instance) }

// rank orders the stages.
func (p progress) rank() int {
	switch {
	case p.fingerprint == "":
		return 0
	case p.stage == stageAccept:
		return 1
	case p.stage == stageSend:
		return 2
	}
	return 3
}

// isSealed reports whether the last datagram from the peer at addr was encrypted. It is
// false except in stageAccept, which alone makes a difference.
func (r *Keyring) isSealed(set *keySet, addr netip.AddrPort) bool {
	if set.stage != stageAccept {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	_, ok := r.sealed[addr]
	return ok
}

func (r *Keyring) setSealed(addr netip.AddrPort, sealed bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !sealed {
		delete(r.sealed, addr)
		return
	}
	if len(r.sealed) >= maxReached {
		clear(r.sealed) // each is noted again with its next datagram
	}
	r.sealed[addr] = struct{}{}
}
