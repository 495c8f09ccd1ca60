package core

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"runtime"
	"testing"
	"time"
)

const firstID ID = 1_000

// recOf returns a record that shows instance i as alive, with a unique name and address.
func recOf(i int) Record {
	var ip [4]byte
	binary.BigEndian.PutUint32(ip[:], 10<<24|uint32(i))
	return Record{
		ID: firstID + ID(i), Name: fmt.Sprintf("host-%05d", i), Incarnation: 1, State: Alive, MetaVersion: 1,
		Addr: netip.AddrPortFrom(netip.AddrFrom4(ip), 7000), Version: "v1.2.3", WireMin: 1, WireMax: 1,
	}
}

// tableOf returns the records of instances 0 to n-1.
func tableOf(n int) []Record {
	recs := make([]Record, n)
	for i := range recs {
		recs[i] = recOf(i)
	}
	return recs
}

// coreOf returns the core of instance 0 in a cluster of n, its links, and the current time. All
// streams are open, and every partner has just been heard.
func coreOf(n int) (*Core, []Link, time.Duration) {
	const now = time.Hour
	c := New(Config{Self: recOf(0), ForgetAfter: 72 * time.Hour, Seed: 1}, now)
	c.Step(now, Table{From: recOf(1).ID, Records: tableOf(n)})
	for i := 1; i < n; i++ {
		c.Step(now, Metadata{Peer: recOf(i).ID, Version: 1, Body: []byte("tags")})
	}
	var links []Link
	for _, r := range c.watches.partners {
		links = append(links, Link{Peer: r.ID, LastHeard: now, Outbound: true})
		c.Step(now, StreamUp{Peer: r.ID, Outbound: true})
	}
	c.Step(now, Tick{Links: links})
	return c, links, now
}

var sizes = []int{100, 1_000, 10_000}

func perSize(b *testing.B, f func(b *testing.B, n int)) {
	for _, n := range sizes {
		b.Run(fmt.Sprintf("members=%d", n), func(b *testing.B) {
			b.ReportAllocs()
			f(b, n)
		})
	}
}

func BenchmarkHeard(b *testing.B) {
	perSize(b, func(b *testing.B, n int) {
		c, links, now := coreOf(n)
		for b.Loop() {
			now += time.Microsecond
			c.Step(now, HeardAgain{Peer: links[0].Peer})
		}
	})
}

// idle advances the core by one tick in which all partners were heard.
func idle(c *Core, links []Link, now time.Duration) time.Duration {
	now += TickEvery
	for i := range links {
		links[i].LastHeard = now
	}
	c.Step(now, Tick{Links: links})
	return now
}

func BenchmarkIdleTick(b *testing.B) {
	perSize(b, func(b *testing.B, n int) {
		c, links, now := coreOf(n)
		c.antiEntropy.nextFallbackAt = 1 << 60 // as if every ping were acknowledged
		for b.Loop() {
			now = idle(c, links, now)
		}
	})
}

// BenchmarkTickBesideGone measures a tick while the peer tries to reconnect to up to 150 failed
// members.
func BenchmarkTickBesideGone(b *testing.B) {
	perSize(b, func(b *testing.B, n int) {
		c, _, now := coreOf(n)
		for i := range min(150, n/2) {
			rec := recOf(n - 1 - i)
			rec.State = Failed
			rec.Cause = Crashed
			c.Step(now, Gossip{From: recOf(1).ID, Records: []Record{rec}})
		}
		var links []Link
		for _, r := range c.watches.partners {
			links = append(links, Link{Peer: r.ID, Outbound: true})
		}
		c.antiEntropy.nextFallbackAt = 1 << 60
		for b.Loop() {
			now = idle(c, links, now)
		}
	})
}

func BenchmarkVote(b *testing.B) {
	perSize(b, func(b *testing.B, n int) {
		c, _, now := coreOf(n)
		about := c.watches.partners[0]
		from := c.watches.voteRecipients(nil, about)[0]
		if from == c.self {
			from = c.watches.voteRecipients(nil, about)[1]
		}
		seq := uint64(0)
		for b.Loop() {
			seq++
			now += time.Microsecond
			c.Step(now, VoteReceived{Vote{About: about.ID, From: from.ID, Incarnation: 1, Seq: seq, Evidence: Silent}})
		}
	})
}

// BenchmarkDeathAndReturn measures a partner that crashes, is declared failed by a majority, and
// returns with its next incarnation.
func BenchmarkDeathAndReturn(b *testing.B) {
	perSize(b, func(b *testing.B, n int) {
		c, _, now := coreOf(n)
		about := c.watches.partners[0]
		var voters []ID
		for _, p := range c.watches.voteRecipients(nil, about) {
			if p != c.self {
				voters = append(voters, p.ID)
			}
		}
		seq := uint64(0)
		for b.Loop() {
			now += time.Second
			c.Step(now, StreamBroken{Peer: about.ID})
			c.Step(now, DialDone{Peer: about.ID, Result: Refused})
			for _, v := range voters[:3] {
				seq++
				c.Step(now, VoteReceived{Vote{About: about.ID, From: v, Incarnation: about.Incarnation, Seq: seq, Evidence: Refuses}})
			}
			if about.State != Failed {
				b.Fatalf("member state = %v, want failed", about.State)
			}
			rec := c.table.export(about)
			rec.Incarnation = rec.Incarnation + 1
			rec.State = Alive
			rec.Cause = NoCause
			c.Step(now, Gossip{From: about.ID, Records: []Record{rec}})
			c.Step(now, StreamUp{Peer: about.ID, Outbound: true})
		}
	})
}

// BenchmarkFarDeathAndReturn measures the gossip about the crash and return of a member that is not
// a partner.
func BenchmarkFarDeathAndReturn(b *testing.B) {
	perSize(b, func(b *testing.B, n int) {
		c, _, now := coreOf(n)
		r := c.table.byID[n/2]
		for r.watch != nil || r == c.self {
			r = c.table.byID[(int(r.ID-firstID)+1)%n]
		}
		recs := []Record{c.table.export(r)}
		for b.Loop() {
			now += time.Second
			recs[0].State = Failed
			recs[0].Cause = Crashed
			c.Step(now, Gossip{From: recOf(1).ID, Records: recs})
			recs[0].Incarnation++
			recs[0].State = Alive
			recs[0].Cause = NoCause
			c.Step(now, Gossip{From: r.ID, Records: recs})
		}
	})
}

func BenchmarkLearn(b *testing.B) {
	perSize(b, func(b *testing.B, n int) {
		recs := tableOf(n)
		for b.Loop() {
			c := New(Config{Self: recOf(0), ForgetAfter: 72 * time.Hour, Seed: 1}, time.Hour)
			c.Step(time.Hour, Table{From: recOf(1).ID, Records: recs})
		}
	})
}

func BenchmarkMergeEqual(b *testing.B) {
	perSize(b, func(b *testing.B, n int) {
		c, _, now := coreOf(n)
		recs := c.Table(nil)
		for b.Loop() {
			c.Step(now, Table{From: recOf(1).ID, Records: recs})
		}
	})
}

func BenchmarkTable(b *testing.B) {
	perSize(b, func(b *testing.B, n int) {
		c, _, _ := coreOf(n)
		var recs []Record
		for b.Loop() {
			recs = c.Table(recs[:0])
		}
	})
}

func BenchmarkShown(b *testing.B) {
	perSize(b, func(b *testing.B, n int) {
		c, _, _ := coreOf(n)
		for b.Loop() {
			c.Shown(firstID)
		}
	})
}

// BenchmarkOwnOutage measures a peer refuting a suspicion about itself.
func BenchmarkOwnOutage(b *testing.B) {
	perSize(b, func(b *testing.B, n int) {
		c, _, now := coreOf(n)
		for b.Loop() {
			now += relapseWindow
			rec := c.table.export(c.self)
			rec.State = Suspect
			rec.Cause = Overdue
			c.Step(now, Gossip{From: recOf(1).ID, Records: []Record{rec}})
		}
	})
}

// BenchmarkRow reports the memory used per member.
func BenchmarkRow(b *testing.B) {
	perSize(b, func(b *testing.B, n int) {
		recs := tableOf(n)
		var before, after runtime.MemStats
		var c *Core
		for b.Loop() {
			c = nil
			runtime.GC()
			runtime.ReadMemStats(&before)
			c = New(Config{Self: recOf(0), ForgetAfter: 72 * time.Hour, Seed: 1}, time.Hour)
			c.Step(time.Hour, Table{From: recOf(1).ID, Records: recs})
			runtime.GC()
			runtime.ReadMemStats(&after)
		}
		b.ReportMetric(float64(after.HeapAlloc-before.HeapAlloc)/float64(n), "B/row")
		runtime.KeepAlive(c)
	})
}
