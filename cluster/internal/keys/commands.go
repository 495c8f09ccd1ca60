package keys

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"
)

// Outcome is the result at one member of a key command: install, use, rotate, remove or list.
type Outcome struct {
	Name string
	Addr netip.AddrPort
	Keys []string // fingerprints of the member's current keys, the primary first
	Note string   // a warning: the command succeeded, but the change is lost at a restart
	Err  error    // nil if the command succeeded
}

// Report is the result of a command to the whole cluster.
type Report struct {
	Fingerprint string    // identifies the key that the command was about
	Members     []Outcome // this peer and all live members, sorted by name
	// Absent lists the known members that were not contacted because they are down. If gossip is
	// not encrypted yet, it lists all members that may lack the key.
	Absent []string
	Until  time.Time // until when absent members can rejoin with the replaced key; zero if there is none
}

// firstRefusal returns the first member that refused the command, nil if there is none.
func (r Report) firstRefusal() *Outcome {
	for _, m := range r.Members {
		if _, ok := errors.AsType[*refusedError](m.Err); ok {
			return &m
		}
	}
	return nil
}

var (
	// ErrNotEncrypted means that gossip is not encrypted; keys are sent only over encrypted gossip.
	ErrNotEncrypted = errors.New(
		"gossip is not encrypted, so no key can be sent over it: give every host the key file, and install it there with: peer keyring install")
	// ErrUnknownKey means that no installed key has the given fingerprint.
	ErrUnknownKey = errors.New("no installed key has this fingerprint")
	// ErrPrimaryKey is returned for an attempt to remove the key that encrypts.
	ErrPrimaryKey = errors.New("this key encrypts: use another one first")
	// ErrSwitching means that the cluster is still changing from unencrypted to encrypted gossip.
	ErrSwitching = errors.New("gossip is just being switched to encryption: wait until status says that it is encrypted")
)

const (
	// answerTimeout is how long one command waits for the answers of all members. A rotation may
	// send three commands, which must fit into the 10 s that clients of the HTTP API wait.
	answerTimeout = 3 * time.Second

	// An epoch is the timestamp that orders commands: Unix milliseconds, followed by
	// epochRandomBits random bits that break ties.
	epochRandomBits = 10

	readOnlyFix = "If the key files are read-only, add the new key at the top of each one, and then rotate to that file: see `peer help keys`"
)

// refusedError is the error of a member that refused a command.
type refusedError struct{ reason string }

func (e *refusedError) Error() string { return e.reason }

// staleEpochError rejects a command because a later command has already been applied.
type staleEpochError struct{ epoch uint64 } // the epoch is the later command's

func (e *staleEpochError) Error() string {
	return "refused: the member has already applied a later key change; try again"
}

// Install makes every member accept messages encrypted with key. In a cluster without
// keys it changes only this peer and must be called on each one; it begins the switch to
// encryption, which completes when all members have the key. No member is excluded
// meanwhile.
func (r *Keyring) Install(ctx context.Context, key []byte) (Report, error) {
	k, err := newKey(key)
	if err != nil {
		return Report{}, err
	}
	set := r.set.Load()
	if len(set.keys) == 0 || set.stage != stageStable {
		return r.switcher.begin(ctx, k)
	}
	return r.runCommand(ctx, opInstall, k, 0)
}

// Use makes every member encrypt with the installed key that has this fingerprint. The
// previous key is accepted for another Config.Grace. It fails with ErrNotEncrypted, ErrSwitching
// or ErrUnknownKey, and as Rotate does if a member cannot store the key.
func (r *Keyring) Use(ctx context.Context, fingerprint string) (Report, error) {
	set, err := r.encryptedSet()
	if err != nil {
		return Report{}, err
	}
	i := set.find(fingerprint)
	if i < 0 {
		return Report{}, ErrUnknownKey
	}
	return r.promote(ctx, opUse, set.keys[i].Key, set)
}

// Remove removes the key with this fingerprint from every member. A member that has no other key is
// locked out. It fails with ErrNotEncrypted, ErrSwitching, ErrUnknownKey or ErrPrimaryKey.
func (r *Keyring) Remove(ctx context.Context, fingerprint string) (Report, error) {
	set, err := r.encryptedSet()
	if err != nil {
		return Report{}, err
	}
	switch i := set.find(fingerprint); {
	case i == 0:
		return Report{}, ErrPrimaryKey
	case i < 0: // this peer lacks the key, but other members may have it
		all, err := r.List(ctx)
		if err != nil {
			return Report{}, err
		}
		if !slices.ContainsFunc(all.Members, func(m Outcome) bool { return slices.Contains(m.Keys, fingerprint) }) {
			return Report{}, ErrUnknownKey
		}
	}
	return r.runCommand(ctx, opRemove, &Key{fingerprint: fingerprint}, 0)
}

// Rotate makes every member encrypt with key, and accept the previous keys for
// Config.Grace, so that absent members can return. If key is empty, a random one is used.
// It may be repeated: that changes nothing at members that succeeded before. It fails
// with ErrNotEncrypted or ErrSwitching. If this peer has a key file, it also fails, and changes
// nothing, unless every member that answers can restart with the key. If ctx ends, it takes
// up to 3 s to finish the rotation or to roll it back.
func (r *Keyring) Rotate(ctx context.Context, key []byte) (Report, error) {
	before, err := r.encryptedSet()
	if err != nil {
		return Report{}, err
	}
	if len(key) == 0 {
		if key, err = generateKey(r.cfg.Rand); err != nil {
			return Report{}, err
		}
	}
	k, err := newKey(key)
	if err != nil {
		return Report{}, err
	}
	return r.promote(ctx, opRotate, k, before)
}

// promote makes k the primary key of every member; op is opUse or opRotate. before is this peer's
// key set before the operation.
func (r *Keyring) promote(ctx context.Context, op operation, k *Key, before *keySet) (Report, error) {
	// First every member must be able to decrypt with the new key. A member that does not answer
	// gets it later. A member that refuses it would be locked out, and so would, at its next
	// restart, a member that cannot store it.
	report, err := r.runCommand(ctx, opInstall, k, 0)
	if err == nil && report.firstRefusal() != nil && ctx.Err() == nil {
		// This peer may have missed the last key change, and so have sent too old an epoch. The
		// refusal has told it the later epoch, so a retry can succeed.
		report, err = r.runCommand(ctx, opInstall, k, 0)
	}
	if err != nil {
		return report, err
	}
	err = context.Cause(ctx)
	// A note means that a member cannot store the key. If this peer has no key file, that is
	// expected: the program that embeds the cluster stores the keys itself.
	if i := slices.IndexFunc(report.Members, func(m Outcome) bool { return m.Note != "" }); i >= 0 && r.cfg.File != "" {
		m := report.Members[i]
		err = fmt.Errorf("because %s would be locked out at its next restart: %s. %s", m.Name, m.Note, readOnlyFix)
	}
	if m := report.firstRefusal(); m != nil {
		err = fmt.Errorf("%s did not accept the key: %w", m.Name, m.Err)
	}
	// The next command, the rollback or the promotion, must reach all members even if ctx ends.
	ctx = context.WithoutCancel(ctx)
	if err != nil {
		if before.find(k.fingerprint) < 0 {
			_, _ = r.runCommand(ctx, opRemove, k, 0) // else repeated attempts would fill the keyrings
		}
		return report, fmt.Errorf("nothing is encrypted with the new key yet, %w", err)
	}
	return r.runCommand(ctx, op, k, r.cfg.Grace)
}

// List asks every member which keys it has. Without encryption it asks only this peer.
func (r *Keyring) List(ctx context.Context) (Report, error) {
	set := r.set.Load()
	if len(set.keys) == 0 || set.stage != stageStable {
		return Report{Members: []Outcome{r.ownOutcome()}, Absent: r.switcher.membersWithoutKey()}, nil
	}
	return r.runCommand(ctx, opList, set.keys[0].Key, 0)
}

// encryptedSet returns the current key set, or an error if gossip is not encrypted.
func (r *Keyring) encryptedSet() (*keySet, error) {
	set := r.set.Load()
	switch {
	case len(set.keys) == 0:
		return nil, ErrNotEncrypted
	case set.stage != stageStable:
		return nil, ErrSwitching
	}
	return set, nil
}

func (r *Keyring) ownOutcome() Outcome {
	self := r.cfg.Members.Self()
	return Outcome{Name: self.Name, Addr: self.Addr, Keys: r.set.Load().fingerprints()}
}

// runCommand applies op with the key k at this peer, and then at all other live members. grace is
// how long the keys that op replaces are still accepted.
func (r *Keyring) runCommand(ctx context.Context, op operation, k *Key, grace time.Duration) (Report, error) {
	if err := context.Cause(ctx); err != nil { // otherwise only this peer would change
		return Report{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	before, err := r.encryptedSet()
	if err != nil {
		return Report{}, err
	}
	cmd := command{from: r.cfg.Members.Self().Instance, epoch: r.nextEpoch(before), op: op, grace: uint32(grace / time.Second), key: k.raw}
	switch op {
	case opRemove:
		cmd.key = []byte(k.fingerprint)
	case opList:
		cmd.key = nil
	}
	report := Report{Fingerprint: k.fingerprint}
	note, err := r.apply(cmd)
	if err != nil {
		return report, err
	}
	own := r.ownOutcome()
	own.Note = note
	if op == opUse || op == opRotate {
		for _, k := range r.set.Load().keys {
			if k.IsOld() {
				report.Until = k.until
			}
		}
	}
	targets := r.cfg.Members.Live()
	report.Absent = r.cfg.Members.Absent()
	// Send it with the previous primary key, which every member that is up to date has.
	report.Members = append(r.requester.request(ctx, cmd, before.keys[0].Key, targets), own)
	slices.SortFunc(report.Members, func(a, b Outcome) int { return cmp.Compare(a.Name, b.Name) })
	if op != opList {
		r.cfg.Logger.Info("gossip keys changed", "key", k.fingerprint, "members", len(report.Members), "absent", len(report.Absent))
	}
	return report, nil
}

// nextEpoch returns the epoch for a new command. Epochs order commands. An epoch is the current
// time, unless a later epoch is known: this host's clock may be behind the last sender's.
func (r *Keyring) nextEpoch(set *keySet) uint64 {
	r.requester.mu.Lock()
	defer r.requester.mu.Unlock()
	millis := uint64(r.cfg.Now().UnixMilli())
	tieBreaker := r.randomUint64() >> (64 - epochRandomBits)
	return max(millis<<epochRandomBits|tieBreaker, set.epoch+1, r.requester.highestEpoch+1)
}

// apply executes cmd at this peer. note is not empty if the change would not survive a restart.
func (r *Keyring) apply(cmd command) (note string, err error) {
	if cmd.op == opList {
		return "", nil
	}
	r.changeMu.Lock()
	defer r.changeMu.Unlock()
	if cmd.alreadyApplied {
		return r.persistenceNote(), nil
	}
	set := r.set.Load().withoutExpired(r.cfg.Now())
	if cmd.epoch < set.epoch {
		return "", &staleEpochError{set.epoch}
	}
	next := set
	var installed *Key
	switch cmd.op {
	case opInstall, opUse, opRotate:
		k, err := newKey(cmd.key)
		if err != nil {
			return "", err
		}
		if set.find(k.fingerprint) < 0 {
			set = set.withFreeSlot()
		}
		if set.find(k.fingerprint) < 0 && len(set.keys) >= maxKeys {
			return "", fmt.Errorf("refused: it has %d keys, which is the limit: remove old ones", len(set.keys))
		}
		if cmd.op == opInstall {
			next = set.withKey(k)
			installed = k
		} else {
			next = set.withPrimary(k, r.cfg.Now().Add(time.Duration(cmd.grace)*time.Second), cmd.op == opRotate)
		}
	case opRemove:
		if set.find(string(cmd.key)) == 0 {
			return "", errors.New("refused: the member still encrypts with this key")
		}
		next = set.withoutKey(string(cmd.key))
	}
	next = next.clone()
	next.epoch = cmd.epoch
	return r.commit(next, installed), nil
}
