package cluster_test

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/testkit/memnet"
	"github.com/peerhq/peer/internal/testkit/slow"
)

var (
	newKey   = bytes.Repeat([]byte{9}, 32)
	thirdKey = bytes.Repeat([]byte{10}, 32)
)

func graceOf(d time.Duration) func(*cluster.Config) {
	return func(c *cluster.Config) { c.KeyGrace = d }
}

// keysOf formats a peer's keys by the first byte of each: "9 7*" encrypts with 9 and has 7 as an
// old key.
func keysOf(p *peer) string {
	names := map[string]string{
		cluster.Fingerprint(testKey): "7", cluster.Fingerprint(otherKey): "8",
		cluster.Fingerprint(newKey): "9", cluster.Fingerprint(thirdKey): "10",
	}
	var out []string
	for _, k := range p.Keys() {
		s := names[k.Fingerprint]
		if !k.Until.IsZero() {
			s += "*"
		}
		out = append(out, s)
	}
	return strings.Join(out, " ")
}

func haveKeys(ps []*peer, want string) func() bool {
	return func() bool { return all(ps, func(p *peer) bool { return keysOf(p) == want }) }
}

// requireRotated fails the test unless the command succeeded at every member.
func requireRotated(t *testing.T, r cluster.KeyReport, err error, members int, absent ...string) {
	t.Helper()
	if err = errors.Join(err, r.Err()); err != nil {
		t.Error(err)
	}
	if len(r.Members) != members || !slices.Equal(r.Absent, absent) {
		t.Errorf("KeyReport has %d members and Absent = %q, want %d and %q", len(r.Members), r.Absent, members, absent)
	}
}

func TestRotateSwitchesAllMembersToNewKeyAndExpiresOldKey(t *testing.T) {
	slow.Simulation(t)
	inWorld(t, func(t *testing.T, w *world) {
		ps := w.group(10, keyed(testKey), graceOf(10*time.Minute))
		settle()
		start := time.Now()
		r, err := ps[3].Rotate(t.Context(), newKey)
		took := time.Since(start)
		requireRotated(t, r, err, 10)
		t.Logf("ten members in %v", took)
		if r.Fingerprint != cluster.Fingerprint(newKey) || time.Until(r.Until) < 9*time.Minute {
			t.Errorf("report has key %s and Until = %v, want the new key and about 10 minutes from now", r.Fingerprint, r.Until)
		}
		if !haveKeys(ps, "9 7*")() {
			t.Errorf("keys of p00 after Rotate = %q, want \"9 7*\" (new key, expiring old key) on every member", keysOf(ps[0]))
		}
		for _, m := range r.Members {
			if !slices.Equal(m.Keys, []string{cluster.Fingerprint(newKey), cluster.Fingerprint(testKey)}) {
				t.Errorf("%s reports keys %q, want the new key and then the old one", m.Name, m.Keys)
			}
		}
		// Repeating the rotation from another member changes nothing.
		r, err = ps[7].Rotate(t.Context(), newKey)
		requireRotated(t, r, err, 10)
		if !haveKeys(ps, "9 7*")() {
			t.Errorf("keys of p00 after a repeated Rotate = %q, want \"9 7*\" (new key, expiring old key) on every member", keysOf(ps[0]))
		}
		if s := ps[0].Stats(); !s.Encrypted || s.KeyFingerprint != cluster.Fingerprint(newKey) {
			t.Errorf("Encrypted = %v, KeyFingerprint = %s, want true and the new key", s.Encrypted, s.KeyFingerprint)
		}
		late := w.start("late", 20, seeds(0), keyed(newKey))
		w.within(time.Second, "a new member with the new key has joined", func() bool { return late.View().Count(cluster.Alive) == 11 })

		time.Sleep(9 * time.Minute)
		if !haveKeys(ps, "9 7*")() {
			t.Errorf("keys of p00 within the grace period = %q, want \"9 7*\" (new key, expiring old key) on every member", keysOf(ps[0]))
		}
		time.Sleep(time.Minute + 5*time.Second)
		if !haveKeys(ps, "9")() {
			t.Errorf("keys of p00 after the grace period = %q, want only key 9 on every member", keysOf(ps[0]))
		}
		if b := falseAccusations(append(ps, late)); len(b) > 0 {
			t.Error(strings.Join(b, "\n"))
		}
	})
}

// Repeated rotations cause no false suspicions while tags change, members join and datagrams may be
// lost.
func TestRotateUnderLoadCausesNoFalseSuspicions(t *testing.T) {
	slow.Test(t)
	inWorld(t, func(t *testing.T, w *world) {
		ps := w.group(10, keyed(testKey))
		settle()
		w.net.SetDefault(memnet.Link{Latency: time.Millisecond, Jitter: time.Millisecond, Loss: lossInSearch(0.02)})
		keys := [][]byte{testKey, newKey, thirdKey, otherKey}
		for i := range 12 {
			if err := ps[i%10].SetTags(tagsOf(40, 100, fmt.Sprint(i))); err != nil {
				t.Fatal(err)
			}
			key := keys[(i+1)%4]
			r, err := ps[(3*i)%10].Rotate(t.Context(), key)
			requireRotated(t, r, err, 10+i)
			// Start a newcomer with the previous key.
			late := w.start(fmt.Sprintf("late%02d", i), 20+i, seeds(0), keyed(keys[i%4]))
			ps = append(ps, late)
			// Members that missed the gossip catch up within a few acks.
			w.within(10*time.Second, "the new member has joined and has the new key", func() bool {
				return all(ps, func(p *peer) bool { return p.View().Count(cluster.Alive) == len(ps) }) &&
					late.Keys()[0].Fingerprint == cluster.Fingerprint(key)
			})
		}
		time.Sleep(time.Minute)
		if b := falseAccusations(ps); len(b) > 0 {
			t.Error(strings.Join(b, "\n"))
		}
	})
}

func TestMemberThatMissedKeyRotationRejoinsWithinGracePeriod(t *testing.T) {
	slow.Simulation(t)
	inWorld(t, func(t *testing.T, w *world) {
		ps := w.group(5, keyed(testKey), graceOf(24*time.Minute))
		settle()
		ps[4].host.Crash()
		ps[4].Close()
		w.within(time.Second, "the member is declared failed", func() bool { return strings.HasPrefix(stateOf(ps[0], "p04"), "failed") })
		r, err := ps[0].Rotate(t.Context(), nil)
		requireRotated(t, r, err, 4, "p04")
		if until := time.Until(r.Until); until < 23*time.Minute || until > 24*time.Minute {
			t.Errorf("the old key is accepted for %v, want 24m", until)
		}
		time.Sleep(5 * time.Minute)
		again := w.start("p04", 4, seeds(0), keyed(testKey))
		took := w.within(time.Second, "the member rejoins with the new key", func() bool {
			return all(append(ps[:4:4], again), func(p *peer) bool { return stateOf(p, "p04") == "alive" && p.View().Count(cluster.Alive) == 5 }) &&
				again.Keys()[0].Fingerprint == r.Fingerprint
		})
		t.Logf("back with the new key after %v", took)
		if k := again.Keys(); len(k) != 2 || time.Until(k[1].Until) > 19*time.Minute+time.Second {
			t.Errorf("on the rejoined member, the old key expires in %v, want at most 19m as on the other members", time.Until(k[1].Until))
		}
		time.Sleep(20 * time.Minute)
		late := w.start("late", 9, seeds(0), keyed(testKey))
		time.Sleep(time.Second)
		check(t, late.Stats().Seeds[0].Err, []string{"uses another gossip key"})
		for _, p := range append(ps[:4:4], again) {
			if p.View().Count(cluster.Alive) != 5 || len(p.Keys()) != 1 {
				t.Errorf("%s has the view %s and %d keys, want 5 members alive and 1 key", p.cfg.Name, formatView(p.View()), len(p.Keys()))
			}
		}
		if b := falseAccusations(append(ps[:4:4], again), "p04"); len(b) > 0 {
			t.Error(strings.Join(b, "\n"))
		}
	})
}

// A rotation reports a member that left gracefully as absent, like one that crashed.
func TestRotateReportsDepartedMembersAsAbsent(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ps := w.group(3, keyed(testKey))
		if err := ps[2].Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		ps[2].Close()
		settle()
		r, err := ps[0].Rotate(t.Context(), nil)
		requireRotated(t, r, err, 2, "p02")
	})
}

// A member that is paused or cut off during a rotation is named in the report, and gets the new key
// when it returns.
func TestRotateReachesSilentMemberWhenItReturns(t *testing.T) {
	for _, how := range []string{"stopped", "cut off"} {
		t.Run(how, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				ps := w.group(6, keyed(testKey))
				settle()
				if how == "stopped" {
					ps[5].host.Pause()
				} else {
					w.net.Isolate(ps[5].host)
				}
				r, err := ps[0].Rotate(t.Context(), newKey)
				if err != nil {
					t.Fatal(err)
				}
				if e := r.Err(); e == nil || !strings.Contains(e.Error(), "p05 at") || strings.Contains(e.Error(), "p04") {
					t.Errorf("KeyReport.Err() = %v, want it to name only p05", e)
				}
				time.Sleep(30 * time.Second)
				if how == "stopped" {
					ps[5].host.Resume()
				} else {
					w.net.Heal()
				}
				took := w.within(5*time.Second, "all members are eligible and have the new key", func() bool {
					return haveKeys(ps, "9 7*")() && all(ps, func(p *peer) bool { return len(p.View().Eligible()) == 6 })
				})
				t.Logf("whole after %v", took)
			})
		})
	}
}

// A member is unreachable but not yet suspect, and the connection to another member loses its first
// packets. Every reachable member still gets the new key promptly.
func TestRotateIsNotBlockedByUnreachableMember(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ps := w.group(5, keyed(testKey))
		settle()
		w.net.Isolate(ps[4].host)
		w.net.SetLink(ps[0].host, ps[1].host, memnet.Link{BlockNew: true})
		time.AfterFunc(1200*time.Millisecond, func() { w.net.SetLink(ps[0].host, ps[1].host, memnet.Wire) })
		began := time.Now()
		time.AfterFunc(1500*time.Millisecond, func() {
			if got := keysOf(ps[1]); got != "7 9" {
				t.Errorf("%v into the rotation, p01 has the keys %q, want \"7 9\" (old primary key, new key)", time.Since(began), got)
			}
		})
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		r, err := ps[0].Rotate(ctx, newKey)
		if err != nil || ctx.Err() != nil {
			t.Fatal("Rotate failed or timed out:", err, ctx.Err())
		}
		for _, m := range r.Members {
			if (m.Err != nil) != (m.Name == "p04") {
				t.Errorf("outcome for %s = %v, want an error for p04 only", m.Name, m.Err)
			}
		}
	})
}

func TestRotateDuringPartitionSpreadsAfterHealing(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ps := w.group(6, keyed(testKey))
		settle()
		var a, b []*memnet.Host
		for i, p := range ps {
			if i < 3 {
				a = append(a, p.host)
			} else {
				b = append(b, p.host)
			}
		}
		w.net.Cut(a, b)
		time.Sleep(time.Minute)
		r, err := ps[0].Rotate(t.Context(), newKey)
		requireRotated(t, r, err, 3, "p03", "p04", "p05")
		time.Sleep(5 * time.Minute)
		w.net.Heal()
		took := w.within(3*time.Second, "the cluster converges with the new key", func() bool {
			return all(ps, func(p *peer) bool { return p.View().Count(cluster.Alive) == 6 }) && haveKeys(ps, "9 7*")()
		})
		t.Logf("whole after %v", took)
	})
}

func TestInstallingActivatingOrRemovingAKeyReachesAllMembers(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ps := w.group(4, keyed(testKey))
		settle()
		r, err := ps[1].InstallKey(t.Context(), newKey)
		requireRotated(t, r, err, 4)
		if !haveKeys(ps, "7 9")() {
			t.Errorf("keys of p00 after InstallKey = %q, want \"7 9\" (primary key, installed key) on every member", keysOf(ps[0]))
		}
		r, err = ps[2].UseKey(t.Context(), cluster.Fingerprint(newKey))
		requireRotated(t, r, err, 4)
		if !haveKeys(ps, "9 7*")() {
			t.Errorf("keys of p00 after UseKey = %q, want \"9 7*\" (new key, expiring old key) on every member", keysOf(ps[0]))
		}
		r, err = ps[0].ListKeys(t.Context())
		requireRotated(t, r, err, 4)
		for _, m := range r.Members {
			if want := []string{cluster.Fingerprint(newKey), cluster.Fingerprint(testKey)}; !slices.Equal(m.Keys, want) {
				t.Errorf("key list of member %s = %q, want %q", m.Name, m.Keys, want)
			}
		}
		r, err = ps[3].RemoveKey(t.Context(), cluster.Fingerprint(testKey))
		requireRotated(t, r, err, 4)
		if !haveKeys(ps, "9")() {
			t.Errorf("keys of p00 after RemoveKey = %q, want only key 9 on every member", keysOf(ps[0]))
		}
		if _, err := ps[0].UseKey(t.Context(), cluster.Fingerprint(testKey)); !errors.Is(err, cluster.ErrUnknownKey) {
			t.Errorf("UseKey(unknown key) = %v, want ErrUnknownKey", err)
		}
		if _, err := ps[0].RemoveKey(t.Context(), "0123456789abcdef"); !errors.Is(err, cluster.ErrUnknownKey) {
			t.Errorf("RemoveKey(unknown key) = %v, want ErrUnknownKey", err)
		}
		if _, err := ps[0].RemoveKey(t.Context(), cluster.Fingerprint(newKey)); !errors.Is(err, cluster.ErrPrimaryKey) {
			t.Errorf("RemoveKey(primary key) = %v, want ErrPrimaryKey", err)
		}
		for _, n := range []int{0, 1, 31, 33} {
			if _, err := ps[0].InstallKey(t.Context(), make([]byte, n)); err == nil || !strings.Contains(err.Error(), "peer keygen") {
				t.Errorf("InstallKey(%d bytes) = %v, want an error that suggests peer keygen", n, err)
			}
			if n > 0 {
				if _, err := ps[0].Rotate(t.Context(), make([]byte, n)); err == nil {
					t.Errorf("Rotate(%d bytes) = %v, want an error", n, err)
				}
			}
		}
		for i := range 20 {
			if _, err = ps[0].InstallKey(t.Context(), bytes.Repeat([]byte{byte(100 + i)}, 16)); err != nil {
				break
			}
		}
		if err == nil || !strings.Contains(err.Error(), "limit") {
			t.Errorf("InstallKey with too many keys = %v, want an error that names the limit", err)
		}
		if b := falseAccusations(ps); len(b) > 0 {
			t.Error(strings.Join(b, "\n"))
		}
	})
}

// A running cluster switches from plaintext to encryption once every member has the key.
func TestClusterEncryptsOnceAllMembersHaveKey(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ps := w.group(5)
		settle()
		if _, err := ps[0].Rotate(t.Context(), newKey); !errors.Is(err, cluster.ErrPlainGossip) {
			t.Errorf("Rotate without a key = %v, want ErrPlainGossip", err)
		}
		encrypted := func(want bool) func() bool {
			return func() bool { return all(ps, func(p *peer) bool { return p.Stats().Encrypted == want }) }
		}
		warned := func(p *peer) string {
			for _, w := range p.Stats().Warnings {
				if strings.HasPrefix(w.Code, "gossip_") {
					return w.Text
				}
			}
			return ""
		}
		if s := warned(ps[0]); !strings.Contains(s, "is not encrypted: ") {
			t.Errorf("warning without a key = %q, want it to say that gossip is not encrypted", s)
		}
		if r, err := ps[0].ListKeys(t.Context()); err != nil || len(r.Members) != 1 || len(r.Members[0].Keys) != 0 {
			t.Errorf("ListKeys without a key = %+v, %v, want one member with no keys", r, err)
		}
		for i, p := range ps[:4] {
			r, err := p.InstallKey(t.Context(), newKey)
			if err != nil || len(r.Members) != 1 {
				t.Fatalf("InstallKey: error %v, report %+v, want a report of one member", err, r)
			}
			time.Sleep(10 * time.Second)
			if !encrypted(false)() {
				t.Fatalf("a member is encrypted when only %d of 5 have the key, want none", i+1)
			}
		}
		for _, key := range [][]byte{otherKey, newKey} { // the wrong key first, by mistake
			if _, err := ps[0].InstallKey(t.Context(), key); err != nil {
				t.Error(err)
			}
		}
		if _, err := ps[0].Rotate(t.Context(), otherKey); !errors.Is(err, cluster.ErrSwitching) {
			t.Errorf("Rotate during the switch = %v, want ErrSwitching", err)
		}
		time.Sleep(time.Minute)
		if got := warned(ps[0]); !strings.Contains(got, "p04") || strings.Contains(got, "p03") {
			t.Errorf("warning during the switch to encryption = %q, want it to name only p04", got)
		}
		// A peer without the key still joins.
		late := w.start("late", 9, seeds(0))
		w.within(time.Second, "a new member without a key has joined", func() bool { return late.View().Count(cluster.Alive) == 6 })
		if r, err := late.InstallKey(t.Context(), newKey); err != nil {
			t.Fatalf("InstallKey on the new member failed: %v (report %+v)", err, r)
		}
		ps = append(ps, late)
		r, err := ps[4].InstallKey(t.Context(), newKey)
		if err != nil {
			t.Fatal(err)
		}
		if len(r.Absent) > 0 {
			t.Errorf("Absent = %q after the last InstallKey, want none", r.Absent)
		}
		took := w.within(20*time.Second, "all members encrypt", encrypted(true))
		t.Logf("encrypted %v after the last key", took)
		if got := warned(ps[0]); got != "" {
			t.Errorf("warning after the switch = %q, want none", got)
		}
		misfit := w.start("misfit", 11, seeds(0))
		time.Sleep(time.Second)
		check(t, misfit.Stats().Seeds[0].Err, []string{"is encrypted and this peer has no key"})
		r, err = ps[2].Rotate(t.Context(), thirdKey)
		requireRotated(t, r, err, 6)
		time.Sleep(2 * time.Minute)
		for _, p := range ps {
			if p.View().Count(cluster.Alive) != 6 || keysOf(p) != "10 9*" {
				t.Errorf("%s sees %s with keys %s, want 6 members alive and the keys \"10 9*\" (new key, expiring old key)", p.cfg.Name, formatView(p.View()), keysOf(p))
			}
		}
		if b := falseAccusations(ps); len(b) > 0 {
			t.Error(strings.Join(b, "\n"))
		}
	})
}

// Three members are cut off while the others switch to encryption. The two that have the key rejoin
// when the partition heals, and the third needs the key first.
func TestEncryptionSwitchSurvivesPartition(t *testing.T) {
	slow.Simulation(t)
	inWorld(t, func(t *testing.T, w *world) {
		ps := w.group(8)
		settle()
		var there, away []*memnet.Host
		for i, p := range ps {
			if i < 5 {
				there = append(there, p.host)
			} else {
				away = append(away, p.host)
			}
		}
		w.net.Cut(there, away)
		time.Sleep(30 * time.Second)
		for i, p := range ps[:7] {
			r, err := p.InstallKey(t.Context(), newKey)
			if err != nil {
				t.Fatal(err)
			}
			if i == 4 && !slices.Equal(r.Absent, []string{"p05", "p06", "p07"}) {
				t.Errorf("Absent = %q, want the partitioned members p05, p06 and p07", r.Absent)
			}
		}
		w.within(20*time.Second, "the five connected members encrypt", func() bool {
			return all(ps[:5], func(p *peer) bool { return p.Stats().Encrypted })
		})
		time.Sleep(2 * time.Minute)
		w.net.Heal()
		time.Sleep(2 * time.Minute)
		for _, p := range ps[:7] {
			for _, m := range p.View().Members {
				if m.Name != "p07" && m.State != cluster.Alive {
					t.Errorf("%s sees %s, want all except p07 alive", p.cfg.Name, formatView(p.View()))
				}
			}
		}
		for _, warning := range ps[5].Stats().Warnings {
			if warning.Code == "gossip_sealing" && !strings.HasSuffix(warning.Text, "the key is missing at p07") {
				t.Errorf("p05 warns: %s; want only p07 named as missing the key", warning.Text)
			}
		}
		if _, err := ps[7].InstallKey(t.Context(), newKey); err != nil {
			t.Fatal(err)
		}
		took := w.within(time.Minute, "all members are alive and encrypt", func() bool {
			return all(ps, func(p *peer) bool { return p.Stats().Encrypted && p.View().Count(cluster.Alive) == 8 })
		})
		t.Logf("all of them %v after the last key", took)
	})
}

// A member restarts with the key before the cluster has switched to encryption. The switch still
// completes.
func TestEncryptionSwitchSurvivesRestart(t *testing.T) {
	slow.Simulation(t)
	inWorld(t, func(t *testing.T, w *world) {
		ps := w.group(5)
		settle()
		for _, p := range ps[:3] {
			if _, err := p.InstallKey(t.Context(), newKey); err != nil {
				t.Fatal(err)
			}
		}
		ps[1].host.Crash()
		ps[1].Close()
		time.Sleep(10 * time.Second)
		ps[1] = w.start("p01", 1, seeds(0), keyed(newKey))
		time.Sleep(2 * time.Minute)
		for _, p := range ps[3:] {
			if _, err := p.InstallKey(t.Context(), newKey); err != nil {
				t.Fatal(err)
			}
		}
		took := w.within(time.Minute, "all members are alive and encrypt", func() bool {
			return all(ps, func(p *peer) bool { return p.Stats().Encrypted && p.View().Count(cluster.Alive) == 5 })
		})
		t.Logf("all of them %v after the last key", took)
	})
}

// Forged progress messages cannot make a member switch to encryption early.
func TestForgedProgressMessagesDoNotEnableEncryptionEarly(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ps := w.group(3)
		settle()
		if _, err := ps[0].InstallKey(t.Context(), newKey); err != nil {
			t.Fatal(err)
		}
		a := w.attacker()
		for range 60 {
			for _, p := range ps[1:] {
				for stage := range byte(3) {
					b := binary.BigEndian.AppendUint64([]byte{wireUser, 'S'}, uint64(p.Self().Instance))
					b = append(append(b, stage), cluster.Fingerprint(newKey)...)
					a.send(ps[0], labelled("peer", append(b, make([]byte, 16)...)))
				}
			}
			time.Sleep(time.Second)
		}
		if s := ps[0].Stats(); s.Encrypted || ps[0].View().Count(cluster.Alive) != 3 {
			t.Errorf("Encrypted = %v, view = %s, want false and 3 members alive", s.Encrypted, formatView(ps[0].View()))
		}
	})
}

// Key commands without a valid signature are ignored.
func TestForgedKeyCommandsAreIgnored(t *testing.T) {
	withAndWithoutKey(t, func(t *testing.T, w *world, edit func(*cluster.Config)) {
		ps := w.group(3, edit)
		settle()
		a := w.attacker()
		before := views(ps)
		for _, op := range "iurlx" {
			b := binary.BigEndian.AppendUint64([]byte{wireUser, 'K'}, 1)
			b = binary.BigEndian.AppendUint64(b, uint64(ps[1].Self().Instance))
			b = binary.BigEndian.AppendUint64(b, 1<<50)
			b = append(append(b, byte(op), 0, 0, 0, 0), otherKey...)
			for _, p := range ps {
				a.send(p, labelled("peer", append(b, make([]byte, 16)...)))
				a.send(p, labelled("peer", b))
			}
		}
		time.Sleep(time.Second)
		for _, p := range ps {
			if len(p.Keys()) != len(p.cfg.Keys) {
				t.Errorf("%s has %d keys, want %d", p.cfg.Name, len(p.Keys()), len(p.cfg.Keys))
			}
		}
		w.requireUnchanged(ps, before, 0, edit)
	})
}

func keyedByFile(t *testing.T, path string, keys ...[]byte) func(*cluster.Config) {
	return func(c *cluster.Config) {
		c.Keys = keys
		c.KeyFile = path
		if keys == nil {
			var err error
			if c.Keys, err = cluster.ReadKeyFile(path); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func TestKeyFileTracksRotationAndExpiry(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		dir := t.TempDir()
		file := func(i int) string { return filepath.Join(dir, fmt.Sprintf("key%d", i)) }
		var ps []*peer
		for i := range 3 {
			ps = append(ps, w.start(fmt.Sprintf("p%02d", i), i, seeds(0), keyedByFile(t, file(i), testKey), graceOf(10*time.Minute)))
		}
		w.within(5*time.Second, "all members see each other", func() bool { return all(ps, func(p *peer) bool { return p.View().Count(cluster.Alive) == 3 }) })
		r, err := ps[0].Rotate(t.Context(), newKey)
		requireRotated(t, r, err, 3)
		for i := range ps {
			info, err := os.Stat(file(i))
			if err != nil {
				t.Fatal(err)
			}
			if info.Mode().Perm() != 0o600 && runtime.GOOS != "windows" {
				t.Errorf("%s has mode %v, want 0600", file(i), info.Mode())
			}
		}
		time.Sleep(time.Minute)
		ps[2].host.Crash()
		ps[2].Close()
		again := w.start("p02", 2, seeds(0), keyedByFile(t, file(2)))
		w.within(time.Second, "the member is alive again", func() bool { return again.View().Count(cluster.Alive) == 3 })
		if got := keysOf(again); got != "9 7*" {
			t.Errorf("keys after a restart = %q, want \"9 7*\" (new key, expiring old key)", got)
		}
		if until := time.Until(again.Keys()[1].Until); until > 9*time.Minute+time.Second {
			t.Errorf("after a restart the old key expires in %v, want at most 9m", until)
		}
		time.Sleep(10 * time.Minute)
		if got := keysOf(again); got != "9" {
			t.Errorf("keys after the grace period = %q, want only key 9", got)
		}
		data, err := os.ReadFile(file(2))
		if err != nil || strings.Contains(string(data), "until") {
			t.Errorf("key file (read error %v) = %q, want the old key removed", err, data)
		}
	})
}

func TestUnwritableKeyFileCausesWarning(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ps := w.group(2, keyed(testKey))
		bad := w.start("p02", 2, seeds(0), keyedByFile(t, filepath.Join(t.TempDir(), "gone", "key"), testKey))
		ps = append(ps, bad)
		w.within(5*time.Second, "all members see each other", func() bool { return all(ps, func(p *peer) bool { return p.View().Count(cluster.Alive) == 3 }) })
		r, err := ps[0].Rotate(t.Context(), newKey)
		requireRotated(t, r, err, 3)
		for _, m := range r.Members {
			want := "started without a key file"
			if m.Name == "p02" {
				want = "key file was not rewritten"
			}
			if !strings.Contains(m.Note, want) {
				t.Errorf("Note for member %s = %q, want it to contain %q", m.Name, m.Note, want)
			}
		}
		if keysOf(bad) != "9 7*" {
			t.Errorf("keys of the member with the unwritable file = %q, want \"9 7*\" (new key, expiring old key)", keysOf(bad))
		}
		if !slices.ContainsFunc(bad.Stats().Warnings, func(w cluster.Warning) bool { return w.Code == "key_file" }) {
			t.Error("Stats has no key_file warning, want one")
		}
	})
}

// readOnly is a read-only file system, like a mounted Kubernetes Secret.
type readOnly struct{ cluster.FS }

func (readOnly) WriteFile(string, []byte) error { return syscall.EROFS }

func TestRotationNeedsNewKeyInReadOnlyKeyFile(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		own := filepath.Join(t.TempDir(), "key")
		mounted := filepath.Join(t.TempDir(), "key")
		mount := func(keys ...[]byte) {
			var text strings.Builder
			for _, k := range keys {
				text.WriteString(base64.StdEncoding.EncodeToString(k) + "\n")
			}
			if err := os.WriteFile(mounted, []byte(text.String()), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		mount(testKey)
		ps := []*peer{
			w.start("p00", 0, keyedByFile(t, own, testKey)),
			w.start("p01", 1, seeds(0), func(c *cluster.Config) {
				c.Keys = [][]byte{testKey}
				c.KeyFile = mounted
				c.FS = readOnly{cluster.Disk()}
			}),
		}
		w.within(5*time.Second, "all members see each other", func() bool { return all(ps, func(p *peer) bool { return p.View().Count(cluster.Alive) == 2 }) })
		want := func(when, keys string, warned bool) {
			t.Helper()
			if keysOf(ps[0]) != keys || keysOf(ps[1]) != keys {
				t.Errorf("%s: the two members have the keys %q and %q, want %q on both", when, keysOf(ps[0]), keysOf(ps[1]), keys)
			}
			if got := slices.ContainsFunc(ps[1].Stats().Warnings, func(w cluster.Warning) bool { return w.Code == "key_file" }); got != warned {
				t.Errorf("%s: key_file warning present = %v, want %v", when, got, warned)
			}
		}
		refused := func(when string, err error) {
			t.Helper()
			if err == nil || !strings.Contains(err.Error(), "p01 would be locked out") || !strings.Contains(err.Error(), "read-only") {
				t.Errorf("%s: error = %v, want one saying that a read-only file would lock p01 out", when, err)
			}
		}
		for _, p := range ps {
			_, err := p.Rotate(t.Context(), newKey)
			refused("rotate", err)
			want("after a refused rotation", "7", false)
		}
		if keys, err := cluster.ReadKeyFile(own); err != nil || len(keys) != 1 || !bytes.Equal(keys[0], testKey) {
			t.Errorf("the writable key file has %d keys (error %v), want only the original key", len(keys), err)
		}

		mount(testKey, newKey) // after a restart, p01 would encrypt with the old key
		if _, err := ps[0].InstallKey(t.Context(), newKey); err != nil {
			t.Fatal(err)
		}
		_, err := ps[0].UseKey(t.Context(), cluster.Fingerprint(newKey))
		refused("use", err)
		want("after a refused use", "7 9", true)

		mount(newKey, testKey)
		r, err := ps[0].Rotate(t.Context(), newKey)
		requireRotated(t, r, err, 2)
		want("with the new key first in the file", "9 7*", false)

		if _, err := ps[0].RemoveKey(t.Context(), cluster.Fingerprint(testKey)); err != nil {
			t.Fatal(err)
		}
		want("with a removed key in the file", "9", true)
		mount(newKey)
		time.Sleep(time.Minute)
		want("in the end", "9", false)
	})
}

// When two hosts rotate at the same time, the cluster stays connected. If one rotation fails, its
// error mentions the later change.
func TestConcurrentRotationsKeepClusterConnected(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ps := w.group(6, keyed(testKey))
		settle()
		done := make(chan error, 2)
		for i, key := range [][]byte{newKey, thirdKey} {
			go func() {
				_, err := ps[i].Rotate(context.Background(), key)
				done <- err
			}()
		}
		for range 2 {
			if err := <-done; err != nil && !strings.Contains(err.Error(), "later key change") {
				t.Error(err)
			}
		}
		time.Sleep(time.Minute)
		for _, p := range ps {
			t.Logf("%s has keys %s", p.cfg.Name, keysOf(p))
			if p.View().Count(cluster.Alive) != 6 {
				t.Errorf("%s sees %s, want 6 members alive", p.cfg.Name, formatView(p.View()))
			}
		}
		r, err := ps[2].Rotate(t.Context(), otherKey)
		requireRotated(t, r, err, 6)
		if !all(ps, func(p *peer) bool { return p.Keys()[0].Fingerprint == cluster.Fingerprint(otherKey) }) {
			t.Error("some members do not use the new primary key after a further rotation")
		}
		if b := falseAccusations(ps); len(b) > 0 {
			t.Error(strings.Join(b, "\n"))
		}
	})
}

// With UDP blocked, a member that returns with the old key is identified by its push/pull and gets
// the new key.
func TestReturningMemberGetsNewKeyWithoutUDP(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ps := w.group(3, keyed(testKey))
		settle()
		ps[2].host.Crash()
		ps[2].Close()
		time.Sleep(time.Second)
		if r, err := ps[0].Rotate(t.Context(), newKey); err != nil || len(r.Absent) != 1 {
			t.Fatalf("Rotate() = %+v, %v, want one absent member", r, err)
		}
		w.net.SetDefault(memnet.Link{Latency: time.Millisecond, BlockUDP: true})
		again := w.start("p02", 2, seeds(0), keyed(testKey))
		took := w.within(2*time.Second, "the returned member has the new key", func() bool { return keysOf(again) == "9 7*" })
		t.Logf("after %v", took)
	})
}

// Over real sockets, a member that was down during a rotation rejoins and gets the new key.
func TestAbsentMemberGetsRotatedKeyOverRealSockets(t *testing.T) {
	slow.Test(t)
	cs := onLoopback(t, 4, keyed(testKey))
	cs[3].Close()
	waitReal(t, "the closed member is out of every view", func() bool {
		for _, c := range cs[:3] {
			if c.View().Count(cluster.Alive) != 3 {
				return false
			}
		}
		return true
	})
	r, err := cs[1].Rotate(t.Context(), newKey)
	requireRotated(t, r, err, 3, "p3")
	back := oneOnLoopback(t, "p3", cs, keyed(testKey))
	took := waitReal(t, "the member rejoins with the new key", func() bool {
		return back.Keys()[0].Fingerprint == cluster.Fingerprint(newKey) && back.View().Count(cluster.Alive) == 4 &&
			cs[0].View().Count(cluster.Alive) == 4
	})
	t.Logf("back after %v", took)
	time.Sleep(2 * time.Second)
	for _, c := range append(cs[:3:3], back) {
		if n := c.View().Count(cluster.Alive); n != 4 {
			t.Errorf("%s sees %d members alive, want 4", c.Self().Name, n)
		}
	}
}

// gatedNetwork closes new inbound connections while shut is set. Existing ones are unaffected.
type gatedNetwork struct {
	cluster.Network
	shut atomic.Bool
}

type gatedListener struct {
	net.Listener
	d *gatedNetwork
}

func (d *gatedNetwork) Listen(a netip.AddrPort) (net.Listener, error) {
	l, err := d.Network.Listen(a)
	return gatedListener{l, d}, err
}

func (l gatedListener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil || !l.d.shut.Load() {
			return c, err
		}
		c.Close()
	}
}

// A member whose only key has been removed is excluded from the cluster, even if its streams are
// still open. The other members reopen their streams without being suspected.
func TestMemberWithOnlyARemovedKeyIsExcluded(t *testing.T) {
	slow.Simulation(t)
	inWorld(t, func(t *testing.T, w *world) {
		ps := w.group(4, keyed(testKey))
		gate := &gatedNetwork{}
		out := w.start("out", 9, seeds(0), keyed(testKey), func(c *cluster.Config) {
			gate.Network = c.Network
			c.Network = gate
		})
		time.Sleep(time.Minute)
		gate.shut.Store(true)
		if _, err := ps[0].Rotate(t.Context(), newKey); err != nil {
			t.Fatal(err)
		}
		if _, err := ps[0].RemoveKey(t.Context(), cluster.Fingerprint(testKey)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		gate.shut.Store(false)
		time.Sleep(10 * time.Minute)
		if !haveKeys(ps, "9")() || keysOf(out) != "7" {
			t.Fatalf("setup: the cluster has the keys %q and the excluded member %q, want key 9 in the cluster and key 7 on the excluded member", keysOf(ps[0]), keysOf(out))
		}
		for _, p := range ps {
			if lines := falseAccusations([]*peer{p}, "out"); len(lines) > 0 {
				t.Errorf("healthy members were suspected or declared failed: %q, want none", lines)
			}
			if !gone(p, "out") {
				t.Errorf("ten minutes after RemoveKey, %s sees %s, want the excluded member \"out\" to be ineligible", p.cfg.Name, formatView(p.View()))
			}
		}
	})
}

// The only seed takes part in a rotation, or misses it and returns within the grace period.
func TestRotationDoesNotWarnThatSeedsRefuseTheKey(t *testing.T) {
	for _, how := range []string{"present", "crashed", "cut off"} {
		t.Run(how, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				ps := w.group(3, keyed(testKey))
				settle()
				switch how {
				case "crashed":
					ps[0].host.Crash()
					ps[0].Close()
				case "cut off":
					w.net.Isolate(ps[0].host)
				}
				time.Sleep(45 * time.Second)
				if _, err := ps[1].Rotate(t.Context(), newKey); err != nil {
					t.Fatal(err)
				}
				w.net.Heal()
				if how == "crashed" {
					ps[0] = w.start("p00", 0, seeds(1), keyed(testKey))
				}
				for range 400 {
					time.Sleep(100 * time.Millisecond)
					for _, p := range ps {
						if got := p.Stats().SeedsRefusingKey; len(got) > 0 {
							t.Fatalf("%s: SeedsRefusingKey = %v, want none", p.cfg.Name, got)
						}
					}
				}
			})
		})
	}
}
