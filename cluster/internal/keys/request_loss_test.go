package keys

import (
	"context"
	"crypto/sha256"
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

// lossyMembers silently drops a share of the messages that one member sends. Whether a message is
// lost depends only on the seed, the two members and the virtual time, so the order of goroutines
// cannot change the result.
type lossyMembers struct {
	fakeMembers
	seed int
	loss float64
}

func (m lossyMembers) drops(to Member) bool {
	sum := sha256.Sum256(fmt.Appendln(nil, m.seed, m.self.Name, to.Name, time.Now().UnixNano()))
	return float64(sum[0])/256 < m.loss
}

func (m lossyMembers) SendStream(ctx context.Context, to Member, frame []byte, key *Key) error {
	time.Sleep(time.Millisecond) // the latency of the link
	if m.drops(to) {
		return nil
	}
	return m.fakeMembers.SendStream(ctx, to, frame, key)
}

// gossip simulates the gossip port. It sends a datagram to each member, and a receiver with a
// different primary key reports the sender's key to its keyring as an old key.
func (m lossyMembers) gossip() {
	fingerprint := m.p.rings[m.self.Name].PrimaryFingerprint()
	for _, to := range m.Live() {
		receiver := m.p.rings[to.Name]
		if !m.drops(to) && receiver.PrimaryFingerprint() != fingerprint {
			receiver.HandleOldKey(fingerprint, m.self.Addr, 0)
		}
	}
}

// rotateWithLoss has each of five members rotate the key once. It returns how many of the 20
// commands to other members went unconfirmed, and how many of those never arrived.
func rotateWithLoss(t *testing.T, seed int, loss float64) (unconfirmed, missed int) {
	p := &fakeCluster{rings: map[string]*Keyring{}}
	var members []lossyMembers
	for _, name := range []string{"a", "b", "c", "d", "e"} {
		m := lossyMembers{fakeMembers{p, member(name)}, seed, loss}
		ring, err := New(Config{Keys: [][]byte{key(t, 1).raw}, Grace: time.Minute, Members: m})
		if err != nil {
			t.Fatal(err)
		}
		p.rings[name] = ring
		members = append(members, m)
	}
	for _, ring := range p.rings {
		ring.Start()
		t.Cleanup(ring.Close)
	}
	for i, sender := range members {
		next := key(t, byte(i+2))
		report, err := p.rings[sender.self.Name].Rotate(t.Context(), next.raw)
		if err != nil {
			t.Fatalf("seed %d: Rotate failed: %v", seed, err)
		}
		for _, outcome := range report.Members {
			hasKey := p.rings[outcome.Name].PrimaryFingerprint() == next.fingerprint
			if outcome.Err == nil && !hasKey {
				t.Errorf("seed %d: %s is reported as rotated, but the keys are %s", seed, outcome.Name, p.keys())
			}
			if outcome.Err != nil {
				unconfirmed++
			}
			if !hasKey {
				missed++
			}
		}
		for range 30 {
			for _, m := range members {
				m.gossip()
			}
			time.Sleep(time.Second)
		}
		time.Sleep(time.Minute) // the old key expires
		p.want(t, fmt.Sprintf("a=%[1]d b=%[1]d c=%[1]d d=%[1]d e=%[1]d", i+2))
	}
	return unconfirmed, missed
}

func TestRotateResendsUnderPacketLoss(t *testing.T) {
	for seed := range 10 {
		synctest.Test(t, func(t *testing.T) {
			unconfirmed, _ := rotateWithLoss(t, seed, 0.1)
			if unconfirmed > 0 {
				t.Errorf("seed %d: %d key commands were not confirmed under packet loss, want all confirmed", seed, unconfirmed)
			}
		})
	}
}

func TestRotateLocksNobodyOutUnderHeavyPacketLoss(t *testing.T) {
	handoffsNeeded := 0
	for seed := range 10 {
		synctest.Test(t, func(t *testing.T) {
			_, missed := rotateWithLoss(t, seed, 0.6)
			handoffsNeeded += missed
		})
	}
	t.Logf("%d members missed a rotation", handoffsNeeded)
	if handoffsNeeded == 0 {
		t.Error("setup: no member missed a rotation, so catching up on the new key was not tested")
	}
}
