package keys

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"io"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
)

const (
	loopInterval      = time.Second      // period of Keyring.loop while it has work
	saveRetryInterval = 30 * time.Second // wait before a failed write of the key file is repeated

	noKeyFileNote = "it was started without a key file: the change is lost when it restarts"
)

// Config configures a Keyring. New reads it; nothing can be changed later.
type Config struct {
	// Label is the name of the cluster. It is part of each signature.
	Label string
	// Keys are the initial keys. The first, the primary key, encrypts; all decrypt. Default: none,
	// which leaves gossip unencrypted.
	Keys [][]byte
	// File is the file that Keys were read from. It is rewritten when they change.
	// Default: none; changes are lost at a restart.
	File string
	// Grace is how long an old key, one that a new primary key has replaced, is still accepted.
	Grace time.Duration
	// Members gives access to the other members. It is called with no lock held.
	Members Members

	FS     FS               // the file system of File; needed only with File
	Now    func() time.Time // wall clock for commands and old keys; default: time.Now
	Rand   io.Reader        // source of keys; default: crypto/rand
	Logger hclog.Logger     // default: none
}

// Member is one run of a peer process. Instance is the ID of that run; it changes at a restart.
type Member struct {
	Name     string
	Instance uint64
	Addr     netip.AddrPort
}

// Members tells a Keyring which members exist, and sends messages to them. All methods
// must be safe for concurrent use, from Start to Close.
type Members interface {
	// Self returns this peer.
	Self() Member
	// Live returns the other members that are or may be alive.
	Live() []Member
	// Absent returns the sorted names of known members that are not alive.
	Absent() []string
	// ByInstance returns the other member with this instance, in any state.
	ByInstance(instance uint64) (Member, bool)
	// ByAddr returns the newest other member at addr, in any state.
	ByAddr(addr netip.AddrPort) (Member, bool)
	// SendDatagram sends frame to each of to as a datagram, which may be lost.
	SendDatagram(to []Member, frame []byte)
	// Broadcast gossips frame to all members. It replaces a frame that is still queued under the
	// same name.
	Broadcast(name string, frame []byte)
	// SendStream sends frame to one member over a new stream, encrypted with key. Its error
	// is meant for an operator.
	SendStream(ctx context.Context, to Member, frame []byte, key *Key) error
}

// FS reads and writes the key file. WriteFile replaces it atomically, with mode 0600.
type FS interface {
	ReadFile(name string) ([]byte, error)
	WriteFile(name string, data []byte) error
}

// Keyring holds the keys of one peer. All methods are safe for concurrent use.
//
// A running cluster can be switched from unencrypted to encrypted gossip, in stages. A Keyring runs
// one goroutine that advances this switch, removes expired keys and retries failed writes of the
// key file. It runs another for each key command that it receives, and for each handoff: the
// sending of the new key to a member that still uses an old one. Close stops them and waits.
type Keyring struct {
	cfg     Config
	set     atomic.Pointer[keySet]
	leaving chan struct{}   // closed by Leave
	changed chan struct{}   // signals that set was replaced
	ctx     context.Context // canceled by Close
	cancel  context.CancelFunc
	wg      sync.WaitGroup
	replays replayFilter

	requester requester
	switcher  switcher
	handoffs  handoffs
	file      keyStore

	// changeMu is held while keys change and the key file is written. It is locked before mu.
	changeMu sync.Mutex

	mu              sync.Mutex
	stageStart      time.Time // when the current stage of the switch to encryption began
	fileErr         error     // error of the last write of the key file; nil if it succeeded
	lastSaveAttempt time.Time // when that write ended, successfully or not
	left            bool      // Leave was called
	closed          bool
}

// New returns a Keyring that can encrypt and decrypt. It starts no goroutine.
func New(cfg Config) (*Keyring, error) {
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.Rand == nil {
		cfg.Rand = rand.Reader
	}
	if cfg.Logger == nil {
		cfg.Logger = hclog.NewNullLogger()
	}
	set, stored, err := initialKeys(cfg)
	if err != nil {
		return nil, err
	}
	r := &Keyring{
		cfg:     cfg,
		leaving: make(chan struct{}),
		changed: make(chan struct{}, 1),
		replays: replayFilter{windows: map[senderID]*senderWindow{}},
	}
	r.requester = requester{ring: r, pending: map[uint64]*pendingCommand{}}
	r.switcher = switcher{ring: r, progress: map[uint64]progress{}, encryptingPeers: map[netip.AddrPort]struct{}{}}
	r.handoffs = handoffs{ring: r, lastHandoff: map[oldKeySender]time.Time{}}
	r.file = keyStore{ring: r, lastContent: stored}
	r.set.Store(set)
	r.ctx, r.cancel = context.WithCancel(context.Background())
	return r, nil
}

// Start starts the background work. It must be called once; Members is called from then
// on.
func (r *Keyring) Start() { r.spawn(r.loop) }

// Leave is called when this peer leaves the cluster. It stops resending commands and announcing the
// stage of a switch to encryption. Commands from other members are still executed. Leave may be
// called more than once.
func (r *Keyring) Leave() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.left {
		r.left = true
		close(r.leaving)
	}
}

// Close stops everything except encryption and decryption, and waits for the goroutines.
// It may be called more than once.
func (r *Keyring) Close() {
	r.mu.Lock()
	r.closed = true
	r.mu.Unlock()
	r.cancel()
	r.wg.Wait()
}

// Info describes one key without revealing it.
type Info struct {
	Fingerprint string
	Primary     bool      // it is used to encrypt; the others only decrypt
	Until       time.Time // when an old key is removed; zero for others
}

// Keys returns the installed keys, the primary first.
func (r *Keyring) Keys() []Info {
	var out []Info
	for i, k := range r.set.Load().keys {
		out = append(out, Info{Fingerprint: k.fingerprint, Primary: i == 0, Until: k.until})
	}
	return out
}

// Status is the state of the encryption.
type Status struct {
	Encrypted bool   // unencrypted messages are neither sent nor accepted
	Primary   string // fingerprint of the first key, "" if there is none
	Switching bool   // gossip is being switched to encryption
	// LaggingMembers lists the members that have held up the switch for more than 30 s.
	LaggingMembers []string
	FileErr        error // error of the last write of the key file; nil if it succeeded
}

// Status returns the current state.
func (r *Keyring) Status() Status {
	set := r.set.Load()
	s := Status{Primary: r.PrimaryFingerprint(), Encrypted: len(set.keys) > 0 && set.stage == stageStable, Switching: set.stage != stageStable}
	r.mu.Lock()
	s.FileErr = r.fileErr
	overdue := time.Since(r.stageStart) > stalledAfter
	r.mu.Unlock()
	if s.Switching && overdue {
		s.LaggingMembers = r.switcher.laggingMembers()
	}
	return s
}

// PrimaryFingerprint returns the fingerprint of the first key, "" if there is none.
func (r *Keyring) PrimaryFingerprint() string {
	if set := r.set.Load(); len(set.keys) > 0 {
		return set.keys[0].fingerprint
	}
	return ""
}

// Cipher is a key that encrypts messages. It is the same type as port.Key, so that a Keyring
// implements port.Sealer without importing that package.
type Cipher = interface {
	Seal(dst, message, ad []byte) []byte
	Overhead() int
	Fingerprint() string
	IsOld() bool
}

// SendKey returns the key that encrypts messages to the given address, or nil if they are
// to be sent unencrypted.
func (r *Keyring) SendKey(to netip.AddrPort) Cipher {
	set := r.set.Load()
	if set.sendKey(r.switcher.peerEncrypts(set, to)) == nil {
		return nil
	}
	return &set.keys[0] // no copy, because this runs for every packet
}

// AcceptsUnencrypted reports whether unencrypted messages are accepted.
func (r *Keyring) AcceptsUnencrypted() bool { return r.set.Load().acceptsPlain() }

// Open decrypts sealed, which was authenticated together with the additional data ad. It returns a
// new slice with a copy of prefix followed by the decrypted message, and the key that decrypted it.
// from is the source address of a datagram, and the zero value for a stream.
func (r *Keyring) Open(from netip.AddrPort, prefix, sealed, ad []byte) (message []byte, key Cipher, err error) {
	set := r.set.Load()
	message, k, err := set.open(prefix, sealed, ad)
	if set.stage == stageAcceptEncrypted && from.IsValid() {
		r.switcher.setPeerEncrypts(from, err == nil)
	}
	if err != nil {
		return nil, nil, err
	}
	return message, k, nil
}

// HandleFrame handles a message from another member's Keyring, which begins with FrameCommand,
// FrameAnswer or FrameProgress. It does not block, and retains b. The error says why the frame was
// dropped.
func (r *Keyring) HandleFrame(b []byte) error {
	if len(b) == 0 {
		return errMalformed
	}
	switch b[0] {
	case FrameCommand:
		return r.receiveCommand(b)
	case FrameAnswer:
		return r.requester.handleAnswer(b)
	case FrameProgress:
		return r.switcher.handleProgress(b)
	}
	return errMalformed
}

// loop removes old keys, advances the switch to encryption and repeats failed writes of the
// key file. It sleeps while there is nothing to do, because waking an idle process costs CPU
// time.
func (r *Keyring) loop() {
	t := time.NewTimer(loopInterval)
	defer t.Stop()
	for {
		select {
		case <-r.ctx.Done():
			return
		case <-r.changed:
		case <-t.C:
		}
		r.removeExpired()
		r.switcher.advance(time.Now())
		saved := r.file.retrySave(time.Now())
		switch {
		case !r.idle(time.Now()):
			t.Reset(loopInterval)
		case !saved:
			t.Reset(saveRetryInterval)
		default:
			t.Stop()
		}
	}
}

// idle reports whether there are no old keys and no switch in progress.
func (r *Keyring) idle(now time.Time) bool {
	set := r.set.Load()
	r.mu.Lock()
	defer r.mu.Unlock()
	hasOldKeys := slices.ContainsFunc(set.keys, func(k keyEntry) bool { return k.IsOld() })
	switchOver := set.stage == stageStable && now.Sub(r.stageStart) > finalAnnounceDuration
	noSwitch := r.stageStart.IsZero() || switchOver
	return !hasOldKeys && noSwitch
}

// removeExpired removes the old keys whose grace period has ended. If they stay in the key file,
// they are ignored at the next start.
func (r *Keyring) removeExpired() {
	r.changeMu.Lock()
	defer r.changeMu.Unlock()
	set := r.set.Load()
	next := set.withoutExpired(r.cfg.Now())
	if next.equal(set) {
		return
	}
	if replaced, err := r.file.wasReplaced(); replaced || err != nil {
		r.set.Store(next)
	} else {
		r.commit(next, nil)
	}
	for _, k := range set.keys {
		if next.find(k.fingerprint) < 0 {
			r.cfg.Logger.Info("removed an expired gossip key", "key", k.fingerprint)
		}
	}
}

// commit makes next the current key set and writes it to the key file. installed is the key that an
// install command has just added, or nil; a read-only file that already begins with it counts as
// saved. note says why the keys would be lost at a restart, and is "" if they are saved. The caller
// holds r.changeMu.
func (r *Keyring) commit(next *keySet, installed *Key) (note string) {
	old := r.set.Load()
	if next.equal(old) {
		return r.persistenceNote()
	}
	// Keys that cannot be saved still apply until a restart.
	r.set.Store(next)
	saveErr := r.file.save(next, installed)
	r.mu.Lock()
	if next.stage != old.stage || next.stage == stageAcceptEncrypted {
		r.stageStart = time.Now()
	}
	r.mu.Unlock()
	select {
	case r.changed <- struct{}{}:
	default:
	}
	if saveErr != nil {
		r.cfg.Logger.Warn("failed to write the key file; the changed gossip keys are lost at a restart unless a retry succeeds", "err", saveErr)
	}
	return r.persistenceNote()
}

// persistenceNote returns why the current keys would be lost at a restart, or "" if they are
// saved.
func (r *Keyring) persistenceNote() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.fileErr != nil:
		return "its key file was not rewritten: " + r.fileErr.Error()
	case r.cfg.File == "":
		return noKeyFileNote
	}
	return ""
}

// spawn runs f on a goroutine that Close waits for. After Close it does nothing.
func (r *Keyring) spawn(f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.closed {
		r.wg.Go(f)
	}
}

// stopping reports whether Leave or Close was called.
func (r *Keyring) stopping() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.left || r.closed
}

// sleep waits for d. It reports false if Leave or Close is called first.
func (r *Keyring) sleep(d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-r.ctx.Done():
	case <-r.leaving:
	}
	return false
}

func (r *Keyring) randomUint64() uint64 {
	var b [8]byte
	_, _ = io.ReadFull(r.cfg.Rand, b[:])
	return binary.BigEndian.Uint64(b[:])
}
