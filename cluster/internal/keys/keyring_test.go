package keys

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
)

// fakeCluster is a set of peers that consist only of a Keyring. Frames between them arrive at once, and
// a command arrives only if the receiver has the key that encrypts it.
type fakeCluster struct {
	mu    sync.Mutex
	rings map[string]*Keyring
	away  map[string]bool
	sent  int    // frames over streams
	dead  string // names of members that appear alive but accept no streams
}

// fakeMembers implements Members for one peer of a fakeCluster.
type fakeMembers struct {
	p    *fakeCluster
	self Member
}

func member(name string) Member {
	n := uint64(name[0])
	return Member{Name: name, Instance: n << 22, Addr: netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 0, byte(n)}), 7946)}
}

// newFakeCluster starts a peer for each of names, with one key per byte of fills.
func newFakeCluster(t *testing.T, names string, fills ...byte) *fakeCluster {
	p := &fakeCluster{rings: map[string]*Keyring{}, away: map[string]bool{}}
	for n := range strings.SplitSeq(names, "") {
		p.start(t, n, fills...)
	}
	return p
}

func (p *fakeCluster) start(t *testing.T, name string, fills ...byte) *Keyring {
	t.Helper()
	cfg := Config{Label: "peer", Grace: time.Hour, Members: fakeMembers{p, member(name)}}
	for _, f := range fills {
		cfg.Keys = append(cfg.Keys, bytes.Repeat([]byte{f}, 32))
	}
	r, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	p.mu.Lock()
	p.rings[name] = r
	delete(p.away, name)
	p.mu.Unlock()
	r.Start()
	t.Cleanup(r.Close)
	return r
}

// leave makes a peer absent.
func (p *fakeCluster) leave(name string) {
	p.mu.Lock()
	p.away[name] = true
	r := p.rings[name]
	p.mu.Unlock()
	r.Close()
}

// deliver passes frame to one peer. It returns an error if that peer is absent.
func (p *fakeCluster) deliver(name string, frame []byte) error {
	p.mu.Lock()
	r := p.rings[name]
	away := p.away[name]
	p.mu.Unlock()
	if r == nil || away {
		return errors.New("connection refused")
	}
	return r.HandleFrame(bytes.Clone(frame))
}

func (g fakeMembers) others(away bool) (out []Member) {
	g.p.mu.Lock()
	defer g.p.mu.Unlock()
	for name := range g.p.rings {
		if name != g.self.Name && g.p.away[name] == away {
			out = append(out, member(name))
		}
	}
	slices.SortFunc(out, func(a, b Member) int { return cmp.Compare(a.Name, b.Name) })
	return out
}

func (g fakeMembers) Self() Member   { return g.self }
func (g fakeMembers) Live() []Member { return g.others(false) }
func (g fakeMembers) Absent() (out []string) {
	for _, m := range g.others(true) {
		out = append(out, m.Name)
	}
	return out
}

func (g fakeMembers) find(fits func(Member) bool) (Member, bool) {
	all := append(g.others(false), g.others(true)...)
	if i := slices.IndexFunc(all, fits); i >= 0 {
		return all[i], true
	}
	return Member{}, false
}

func (g fakeMembers) ByInstance(i uint64) (Member, bool) {
	return g.find(func(m Member) bool { return m.Instance == i })
}

func (g fakeMembers) ByAddr(a netip.AddrPort) (Member, bool) {
	return g.find(func(m Member) bool { return m.Addr == a })
}

func (g fakeMembers) SendDatagram(to []Member, frame []byte) {
	for _, m := range to {
		_ = g.p.deliver(m.Name, frame)
	}
}

func (g fakeMembers) Broadcast(_ string, frame []byte) { g.SendDatagram(g.Live(), frame) }

func (g fakeMembers) SendStream(ctx context.Context, to Member, frame []byte, key *Key) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	g.p.mu.Lock()
	r := g.p.rings[to.Name]
	g.p.sent++
	g.p.mu.Unlock()
	if strings.Contains(g.p.dead, to.Name) {
		<-ctx.Done()
		return errors.New("no route")
	}
	// The frame is encrypted, so a peer without the key never sees it.
	if _, _, err := r.Open(netip.AddrPort{}, nil, key.Seal(nil, frame, nil), nil); err != nil {
		return nil //nolint:nilerr // the sender does not hear of it
	}
	return g.p.deliver(to.Name, frame)
}

// keys formats the keys of all present peers: "a=2,1* b=2,1*".
func (p *fakeCluster) keys() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	var out []string
	for _, name := range slices.Sorted(maps.Keys(p.rings)) {
		if p.away[name] {
			continue
		}
		var ks []string
		for _, k := range p.rings[name].set.Load().keys {
			s := fmt.Sprint(k.raw[0])
			if k.IsOld() {
				s += "*"
			}
			ks = append(ks, s)
		}
		out = append(out, name+"="+strings.Join(ks, ","))
	}
	return strings.Join(out, " ")
}

func (p *fakeCluster) want(t *testing.T, want string) {
	t.Helper()
	synctest.Wait()
	if got := p.keys(); got != want {
		t.Errorf("keys by member = %q, want %q (* marks an expiring key)", got, want)
	}
}

// formatOutcomes formats a report: "a b!no answer c".
func formatOutcomes(r Report) string {
	var out []string
	for _, m := range r.Members {
		s := m.Name
		if m.Err != nil {
			s += "!" + m.Err.Error()
		}
		out = append(out, s)
	}
	return strings.Join(out, " ")
}

func TestKeyCommandsApplyToAllMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFakeCluster(t, "abc", 1)
		a := p.rings["a"]
		ctx := t.Context()
		for _, step := range []struct {
			what string
			do   func() (Report, error)
			want string
		}{
			{"list", func() (Report, error) { return a.List(ctx) }, "a=1 b=1 c=1"},
			{"install", func() (Report, error) { return a.Install(ctx, key(t, 2).raw) }, "a=1,2 b=1,2 c=1,2"},
			{"use", func() (Report, error) { return a.Use(ctx, key(t, 2).fingerprint) }, "a=2,1* b=2,1* c=2,1*"},
			{"rotate", func() (Report, error) { return p.rings["b"].Rotate(ctx, key(t, 3).raw) }, "a=3,2*,1* b=3,2*,1* c=3,2*,1*"},
			{"remove", func() (Report, error) { return p.rings["c"].Remove(ctx, key(t, 1).fingerprint) }, "a=3,2* b=3,2* c=3,2*"},
		} {
			r, err := step.do()
			if err != nil || formatOutcomes(r) != "a b c" || len(r.Absent) != 0 {
				t.Errorf("%s: error %v, outcomes %s, absent %q, want success on members \"a\", \"b\" and \"c\"", step.what, err, formatOutcomes(r), r.Absent)
			}
			p.want(t, step.want)
			for _, m := range r.Members {
				if got := p.rings[m.Name].set.Load().fingerprints(); !slices.Equal(m.Keys, got) {
					t.Errorf("%s: %s reported the keys %q, want %q", step.what, m.Name, m.Keys, got)
				}
			}
		}
		for what, err := range map[string]error{
			"unknown to use":    errOnly(a.Use(ctx, "0123456789abcdef")),
			"unknown to remove": errOnly(a.Remove(ctx, "0123456789abcdef")),
		} {
			if !errors.Is(err, ErrUnknownKey) {
				t.Errorf("%s: got error %v, want ErrUnknownKey", what, err)
			}
		}
		if err := errOnly(a.Remove(ctx, key(t, 3).fingerprint)); !errors.Is(err, ErrPrimaryKey) {
			t.Errorf("Remove(primary key) = %v, want ErrPrimaryKey", err)
		}
		time.Sleep(time.Hour + 2*time.Second)
		p.want(t, "a=3 b=3 c=3")
	})
}

// The log names the key that expired, even if it is not the last in the keyring.
func TestExpiredKeyIsLoggedByFingerprint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		cfg := Config{Grace: time.Hour, Members: fakeMembers{&fakeCluster{}, member("a")}, Logger: hclog.New(&hclog.LoggerOptions{Output: &log})}
		for f := byte(1); f <= 3; f++ {
			cfg.Keys = append(cfg.Keys, key(t, f).raw)
		}
		r, err := New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		r.Start()
		if _, err := r.Use(t.Context(), key(t, 2).fingerprint); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Hour + 2*time.Second)
		r.Close()
		_, gone, _ := strings.Cut(log.String(), "removed an expired gossip key: key=")
		if want := key(t, 1).fingerprint + "\n"; gone != want {
			t.Errorf("the log names %q as the expired key, want %q", gone, want)
		}
	})
}

func errOnly(_ Report, err error) error { return err }

// The report names members that do not respond or that refuse the command. A refusal rolls back the
// rotation.
func TestReportNamesSilentAndRefusingMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFakeCluster(t, "ab", 1)
		p.start(t, "c", 9) // shares no key with the others
		r, err := p.rings["a"].Rotate(t.Context(), key(t, 2).raw)
		if err != nil || !strings.HasPrefix(formatOutcomes(r), "a b c!no answer") {
			t.Errorf("Rotate: error %v, outcomes %s, want success on members \"a\" and \"b\", and no answer from \"c\"", err, formatOutcomes(r))
		}
		p.want(t, "a=2,1* b=2,1* c=9")
		if p.sent < 2*5 { // the command was retried
			t.Errorf("Rotate sent %d frames, want at least 10 including the retries", p.sent)
		}
		full := p.rings["b"]
		full.set.Store(full.set.Load().withoutKey(key(t, 1).fingerprint))
		for i := range maxKeys - 1 {
			full.set.Store(full.set.Load().withKey(key(t, byte(100+i))))
		}
		r, err = p.rings["a"].Rotate(t.Context(), key(t, 3).raw)
		if err == nil || !strings.Contains(err.Error(), "b did not accept the key") || !strings.Contains(formatOutcomes(r), "b!refused: it has") {
			t.Errorf("Rotate: error %v, outcomes %s, want both the error and the outcomes to say that member \"b\" rejected the key", err, formatOutcomes(r))
		}
		if p.rings["a"].PrimaryFingerprint() != key(t, 2).fingerprint {
			t.Error("the primary key changed although one member refused the new key")
		}
		if got := p.rings["a"].set.Load().fingerprints(); slices.Contains(got, key(t, 3).fingerprint) {
			t.Error("member \"a\" still has the key that member \"b\" rejected, want it rolled back")
		}
	})
}

// A rotation that is interrupted before any member encrypts with the new key is rolled back.
func TestInterruptedRotateIsRolledBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFakeCluster(t, "abc", 1)
		p.dead = "c"
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := p.rings["a"].Rotate(ctx, key(t, 2).raw); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Rotate() = %v, want DeadlineExceeded", err)
		}
		if _, err := p.rings["a"].Install(ctx, key(t, 3).raw); err == nil {
			t.Error("Install with an expired context succeeded, want an error")
		}
		p.want(t, "a=1 b=1 c=1")
	})
}

// A rotation that one member refuses is rolled back even if it is then interrupted.
func TestRotationRejectedByAMemberRollsBackEvenIfInterrupted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFakeCluster(t, "abc", 1)
		p.dead = "c"
		full := p.rings["b"]
		for i := range maxKeys - 1 {
			full.set.Store(full.set.Load().withKey(key(t, byte(100+i))))
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := p.rings["a"].Rotate(ctx, key(t, 2).raw); err == nil || len(p.rings["a"].Keys()) != 1 {
			t.Errorf("Rotate() = %v with the keys %s, want an error and only the first key on member \"a\"", err, p.keys())
		}
	})
}

// Only a new primary key is handed off automatically. If a member misses a Remove, the report
// therefore tells the operator to repeat the command.
func TestKeyRemovalMustBeRepeatedForMemberThatMissedIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFakeCluster(t, "a", 1, 2)
		p.start(t, "b", 9) // shares no key with the others
		r, err := p.rings["a"].Remove(t.Context(), key(t, 2).fingerprint)
		want := "a b!no answer: repeat the command when it is back"
		if got := formatOutcomes(r); err != nil || got != want {
			t.Errorf("Remove: outcomes %q, error %v, want %q", got, err, want)
		}
	})
}

// A command reaches the live members even if the dead ones outnumber its concurrency limit.
func TestDeadMembersDoNotBlockCommands(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const dead = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ"
		p := newFakeCluster(t, dead+"ab", 1)
		p.dead = dead
		r, err := p.rings["a"].List(t.Context())
		if got := formatOutcomes(r); err != nil || !strings.HasSuffix(got, "Z!not reached: no route a b") {
			t.Errorf("List: error %v, outcomes %s, want the dead members unreached and success on members \"a\" and \"b\"", err, got)
		}
	})
}

// A member whose clock is ahead rotates the key. Members that start later can still change keys,
// although Install first tells them to try again.
func TestCommandsWorkAfterRotationWithFastClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFakeCluster(t, "ab", 1)
		a := p.rings["a"]
		a.requester.highestEpoch = a.nextEpoch(a.set.Load()) + uint64(time.Hour/time.Millisecond)<<epochRandomBits
		if err := errOnly(a.Rotate(t.Context(), key(t, 2).raw)); err != nil {
			t.Fatal(err)
		}
		c := p.start(t, "c", 2)
		if r, err := c.Rotate(t.Context(), key(t, 3).raw); err != nil || formatOutcomes(r) != "a b c" {
			t.Errorf("Rotate: error %v, outcomes %s, want success on members \"a\", \"b\" and \"c\"", err, formatOutcomes(r))
		}
		p.want(t, "a=3,2*,1* b=3,2*,1* c=3,2*")
		d := p.start(t, "d", 3)
		if r, err := d.Install(t.Context(), key(t, 3).raw); err != nil || !strings.Contains(formatOutcomes(r), "a!refused: the member has already applied a later key change; try again") {
			t.Errorf("Install: error %v, outcomes %s, want member \"a\" to refuse and ask for a retry", err, formatOutcomes(r))
		}
		if r, err := d.Use(t.Context(), key(t, 3).fingerprint); err != nil || formatOutcomes(r) != "a b c d" {
			t.Errorf("Use: error %v, outcomes %s, want success on all four members", err, formatOutcomes(r))
		}
	})
}

func TestRepeatedRotationsEvictOldestKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFakeCluster(t, "ab", 1)
		for fill := byte(2); fill < 30; fill++ {
			time.Sleep(time.Minute)
			if r, err := p.rings["a"].Rotate(t.Context(), key(t, fill).raw); err != nil || formatOutcomes(r) != "a b" {
				t.Fatalf("rotation %d: error %v, outcomes %s, want success on members \"a\" and \"b\"", fill-1, err, formatOutcomes(r))
			}
		}
		p.want(t, "a=29,28*,27*,26*,25*,24*,23*,22*,21*,20*,19*,18*,17*,16*,15*,14* b=29,28*,27*,26*,25*,24*,23*,22*,21*,20*,19*,18*,17*,16*,15*,14*")
	})
}

// A key that only another member has can be removed.
func TestRemoveDeletesKeyHeldOnlyByAnotherMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFakeCluster(t, "a", 1)
		p.start(t, "b", 1, 2)
		if r, err := p.rings["a"].Remove(t.Context(), key(t, 2).fingerprint); err != nil || formatOutcomes(r) != "a b" {
			t.Errorf("Remove: error %v, outcomes %s, want success on members \"a\" and \"b\"", err, formatOutcomes(r))
		}
		p.want(t, "a=1 b=1")
	})
}

// A member that missed a rotation gets the new key from a member that sees it use the old one.
func TestMemberThatMissedRotationGetsNewKey(t *testing.T) {
	for how, stale := range map[string]func(r *Keyring){
		"a datagram": func(r *Keyring) { r.HandleOldKey(key(t, 1).fingerprint, member("c").Addr, 0) },
		"a stream":   func(r *Keyring) { r.HandleOldKey(key(t, 1).fingerprint, netip.AddrPort{}, member("c").Instance) },
	} {
		t.Run(how, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newFakeCluster(t, "abc", 1)
				p.leave("c")
				r, err := p.rings["a"].Rotate(t.Context(), key(t, 2).raw)
				if err != nil || formatOutcomes(r) != "a b" || !slices.Equal(r.Absent, []string{"c"}) || time.Until(r.Until) != time.Hour {
					t.Errorf("Rotate: error %v, outcomes %s, absent members %q, grace period until %v; want success on members \"a\" and \"b\", and \"c\" absent with a grace period of an hour", err, formatOutcomes(r), r.Absent, r.Until)
				}
				time.Sleep(10 * time.Minute)
				c := p.start(t, "c", 1)
				before := p.sent
				for range 50 {
					stale(p.rings["b"])
				}
				p.want(t, "a=2,1* b=2,1* c=2,1*")
				if p.sent != before+1 {
					t.Errorf("the new key was sent %d times to the member that missed the rotation, want once", p.sent-before)
				}
				if left := time.Until(c.Keys()[1].Until); left != 50*time.Minute {
					t.Errorf("the old key of member \"c\" expires in %v, want 50m as on the other members", left)
				}
				time.Sleep(handoffInterval)
				// An unknown key, the current key and an unknown member trigger no handoff.
				before = p.sent
				p.rings["b"].HandleOldKey("0123456789abcdef", member("c").Addr, 0)
				p.rings["b"].HandleOldKey(key(t, 2).fingerprint, member("a").Addr, 0)
				p.rings["b"].HandleOldKey(key(t, 1).fingerprint, member("z").Addr, 0)
				time.Sleep(time.Second)
				if p.sent != before {
					t.Errorf("sent %d handoffs for an unknown key, the current key or an unknown member, want 0", p.sent-before)
				}
			})
		})
	}
}

// An unencrypted cluster switches to encryption only when every member has the key.
func TestEncryptionStartsOnceAllMembersHaveKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFakeCluster(t, "abc")
		all := func(f func(s Status) bool) bool {
			for _, r := range p.rings {
				if !f(r.Status()) {
					return false
				}
			}
			return true
		}
		if err := errOnly(p.rings["a"].Rotate(t.Context(), nil)); !errors.Is(err, ErrNotEncrypted) {
			t.Errorf("Rotate on an unencrypted cluster = %v, want ErrNotEncrypted", err)
		}
		for _, n := range []string{"a", "b"} {
			r, err := p.rings[n].Install(t.Context(), key(t, 1).raw)
			if err != nil || formatOutcomes(r) != n || !slices.Contains(r.Absent, "c") {
				t.Errorf("Install: error %v, outcomes %s, absent %q, want success only on %s, and member \"c\" absent", err, formatOutcomes(r), r.Absent, n)
			}
			time.Sleep(time.Minute)
		}
		if a := p.rings["a"]; a.Status().Encrypted || !a.AcceptsUnencrypted() || a.SendKey(netip.AddrPort{}) != nil {
			t.Error("member \"a\" started encrypting before all members had the key")
		}
		if got := p.rings["a"].Status().LaggingMembers; !slices.Equal(got, []string{"c"}) {
			t.Errorf("LaggingMembers = %q, want only \"c\"", got)
		}
		// The operator installs the wrong key by mistake, and then the right key.
		if r, err := p.rings["c"].Install(t.Context(), key(t, 2).raw); err != nil || !slices.Equal(r.Absent, []string{"a", "b"}) {
			t.Errorf("Install(wrong key): error %v, absent %q, want members \"a\" and \"b\" absent", err, r.Absent)
		}
		time.Sleep(time.Minute)
		if r, err := p.rings["c"].Install(t.Context(), key(t, 1).raw); err != nil || len(r.Absent) != 0 {
			t.Errorf("Install(right key): error %v, absent %q, want no error and none absent", err, r.Absent)
		}
		if all(func(s Status) bool { return s.Encrypted }) {
			t.Error("all members were encrypted right after Install, want a staged switch")
		}
		for p.rings["a"].SendKey(netip.AddrPort{}) == nil {
			time.Sleep(100 * time.Millisecond)
		}
		if err := errOnly(p.rings["a"].Install(t.Context(), key(t, 2).raw)); !errors.Is(err, ErrSwitching) {
			t.Errorf("Install(another key) during the switch = %v, want ErrSwitching", err)
		}
		start := time.Now()
		for !all(func(s Status) bool { return s.Encrypted }) {
			if time.Since(start) > 20*time.Second {
				t.Fatal("the cluster is still unencrypted 20 s after the last Install")
			}
			time.Sleep(100 * time.Millisecond)
		}
		t.Logf("encrypted %v after the last key", time.Since(start))
		if p.rings["b"].AcceptsUnencrypted() || p.rings["b"].SendKey(netip.AddrPort{}) == nil {
			t.Error("member \"b\" still accepts or sends plaintext after the switch")
		}
	})
}

// Replayed commands, and commands signed with an old or unknown key, do not change the keys.
func TestCommandsAreNotReplayed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFakeCluster(t, "ab", 1)
		b := p.rings["b"]
		do := func(by *Key, cmd command) error {
			cmd.from = member("a").Instance
			err := b.HandleFrame(b.signFrame(by, cmd.encode()))
			synctest.Wait()
			return err
		}
		first := func() byte { return b.set.Load().keys[0].raw[0] }
		to := func(fill byte, epoch uint64) command {
			return command{epoch: epoch, op: opRotate, grace: 3600, key: key(t, fill).raw}
		}
		if err := do(key(t, 1), to(2, 100)); err != nil || first() != 2 {
			t.Fatalf("first rotation: error %v, primary key %d, want key 2", err, first())
		}
		if err := do(key(t, 2), to(3, 200)); err != nil || first() != 3 {
			t.Fatalf("second rotation: error %v, primary key %d, want key 3", err, first())
		}
		for _, tt := range []struct {
			what string
			by   *Key
			cmd  command
		}{
			{"the first one again", key(t, 1), to(2, 100)},
			{"the second one again", key(t, 2), to(3, 200)},
			{"with an old key", key(t, 2), to(66, 300)},
			{"with an unknown key", key(t, 66), to(66, 300)},
			{"an old epoch", key(t, 3), to(2, 150)},
			{"a removal with an old key", key(t, 1), command{epoch: 400, op: opRemove, key: []byte(key(t, 2).fingerprint)}},
			{"a removal of the key in use", key(t, 3), command{epoch: 400, op: opRemove, key: []byte(key(t, 3).fingerprint)}},
		} {
			before := b.set.Load()
			err := do(tt.by, tt.cmd)
			if tt.by.fingerprint != b.PrimaryFingerprint() && tt.cmd.epoch != before.epoch && !errors.Is(err, errNotCurrentKey) {
				t.Errorf("%s: HandleFrame() = %v, want errNotCurrentKey", tt.what, err)
			}
			if now := b.set.Load(); !now.equal(before) {
				t.Errorf("%s: changed the keys to %q, want no change", tt.what, now.fingerprints())
			}
		}
		frame := b.signFrame(key(t, 3), command{from: member("a").Instance, epoch: 500, op: opRotate, key: key(t, 4).raw}.encode())
		for i := range frame {
			bad := slices.Clone(frame)
			bad[i] ^= 1
			_ = b.HandleFrame(bad)
		}
		synctest.Wait()
		if first() != 3 {
			t.Error("a command with a flipped bit changed the primary key")
		}
		for _, bad := range [][]byte{nil, {FrameCommand}, {FrameAnswer}, {'?'}} {
			if err := b.HandleFrame(bad); !errors.Is(err, errMalformed) {
				t.Errorf("HandleFrame(%x) = %v, want errMalformed", bad, err)
			}
		}
	})
}

// A response is accepted only from a member that was sent the command.
func TestUnsolicitedResponseIsIgnored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newFakeCluster(t, "ab", 1).rings["a"]
		q := &pendingCommand{answers: map[uint64]*answer{member("b").Instance: nil}, answered: make(chan struct{}, 1)}
		id := a.requester.addPending(q)
		for _, from := range []string{"c", "b"} {
			if err := a.HandleFrame(a.signFrame(key(t, 1), answer{id: id, from: member(from).Instance}.encode())); err != nil {
				t.Error(err)
			}
		}
		if len(q.answers) != 1 || q.answers[member("b").Instance] == nil {
			t.Errorf("recorded responses = %v, want only member b's", q.answers)
		}
	})
}

// Close waits for commands that were already received. Later ones are dropped.
func TestCloseFinishesOnlyReceivedCommands(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFakeCluster(t, "ab", 1)
		b := p.rings["b"]
		cmd := command{from: member("a").Instance, epoch: 100, op: opRotate, key: key(t, 2).raw}
		_ = b.HandleFrame(b.signFrame(key(t, 1), cmd.encode()))
		b.Close()
		b.Close()
		if got := b.set.Load().keys[0].raw[0]; got != 2 {
			t.Errorf("primary key = %d, want 2 from the command received before Close", got)
		}
		cmd.epoch = 200
		cmd.key = key(t, 3).raw
		_ = b.HandleFrame(b.signFrame(key(t, 2), cmd.encode()))
		b.HandleOldKey(key(t, 1).fingerprint, member("a").Addr, 0)
		synctest.Wait()
		if got := b.set.Load().keys[0].raw[0]; got != 2 {
			t.Errorf("primary key = %d after a command that followed Close, want it still 2", got)
		}
		if m, _, err := b.Open(netip.AddrPort{}, nil, b.SendKey(netip.AddrPort{}).Seal(nil, []byte("x"), nil), nil); string(m) != "x" || err != nil {
			t.Errorf("Open after Close = %q, %v, want the message \"x\"", m, err)
		}
	})
}

// BenchmarkPacket measures sealing and opening a packet, which should allocate only the message.
func BenchmarkPacket(b *testing.B) {
	r, err := New(Config{Label: "peer", Keys: [][]byte{bytes.Repeat([]byte{1}, 32)}})
	if err != nil {
		b.Fatal(err)
	}
	message := make([]byte, 1000)
	ad := []byte("peer")
	buf := make([]byte, 0, 2000)
	b.ReportAllocs()
	for b.Loop() {
		sealed := r.SendKey(netip.AddrPort{}).Seal(buf, message, ad)
		if _, _, err := r.Open(netip.AddrPort{}, nil, sealed, ad); err != nil {
			b.Fatal(err)
		}
	}
}
