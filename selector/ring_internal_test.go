package selector

import (
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

// Picks made between building a rotation and publishing it do not disturb the sequence.
func TestPicksDuringRebuildKeepSequence(t *testing.T) {
	id := func(s string) string { return s }
	for _, weights := range [][]int{{1, 1, 1, 1, 1}, {1, 2, 3}, {5, 1, 1, 2, 2}} {
		weight := func(p string) int { return weights[p[1]-'0'] }
		var peers []string
		for i := range weights {
			peers = append(peers, fmt.Sprint("p", i))
		}
		start := func() *Selector[string] {
			s := New(Config[string]{ID: id, Seed: "me", Policy: Weighted, Weight: weight})
			s.Set(peers)
			return s
		}
		for before := range 8 {
			for during := range 30 {
				control := start()
				s := start()
				var want, got []string
				turns := func(s *Selector[string], to *[]string, n int) {
					for i := range n {
						if i%2 == 1 { // Next and Take advance the same rotation
							turn, _ := s.Take(Want{})
							*to = append(*to, turn.Peer)
							continue
						}
						p, err := s.Next()
						if err != nil {
							t.Fatal(err)
						}
						*to = append(*to, p)
					}
				}
				turns(control, &want, before+during+30)

				turns(s, &got, before)
				old := s.ring.Load()
				next, from, resumeAt := s.builder.build(old)
				turns(s, &got, during)
				old.handOver(next, from, resumeAt)
				turns(s, &got, 15) // the old rotation forwards these picks
				s.ring.Store(next)
				turns(s, &got, 15)
				if fmt.Sprint(got) != fmt.Sprint(want) {
					t.Fatalf("weights %v, %d picks before the rebuild and %d during it:\ngot  %v\nwant %v", weights, before, during, got, want)
				}
			}
		}
	}
}

// Picks made during a handover do not disturb the sequence when peers are added and removed.
func TestPicksDuringPeerChangeKeepSequence(t *testing.T) {
	for _, gone := range []string{"", "a", "b", "ac", "de", "abde", "eca"} {
		for before := range 6 {
			for during := range 12 {
				start := func() *Selector[string] {
					s := New(Config[string]{ID: func(s string) string { return s }, Seed: "me"})
					s.Set(strings.Split("abcde", ""))
					return s
				}
				turns := func(s *Selector[string], n int) (out string) {
					for range n {
						p, _ := s.Next()
						out += p
					}
					return out
				}
				control := start()
				s := start()
				want := turns(control, before+during)
				control.Change(nil, strings.Split(gone, ""))
				want += turns(control, 10)

				got := turns(s, before)
				for id := range strings.SplitSeq(gone, "") {
					if c := s.peerSet.byID[id]; c != nil {
						s.peerSet.remove(c)
					}
				}
				x := s.peerSet.add("x", false, 0) // does not affect the order of the others
				s.peerSet.update(x, "x")
				old := s.ring.Load()
				next, from, resumeAt := s.builder.build(old)
				got += turns(s, during)
				s.publish(old, next, from, resumeAt)
				got = strings.ReplaceAll(got+turns(s, 20), "x", "")
				if !strings.HasPrefix(got, want) {
					t.Fatalf("removing %q with %d picks before the rebuild and %d during it: picks = %s, want the prefix %s", gone, before, during, got, want)
				}
			}
		}
	}
}

// sortMarks handles both evenly distributed and tightly clustered marks.
func TestSortMarksMatchesStandardLibrarySort(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	for _, n := range []int{0, 1, 2, 3, 100, 5000} {
		for _, width := range []uint64{1 << 63, 1 << 40, 10, 1} {
			marks := make([]mark, n)
			for i := range marks {
				marks[i] = mark{rnd.Uint64N(width) * 2, uint32(rnd.IntN(n))}
			}
			want := slices.SortedFunc(slices.Values(marks), compareMarks)
			if got := sortMarks(marks); !slices.Equal(got, want) {
				t.Errorf("sortMarks(%d marks with positions below %d) differs from slices.SortedFunc", n, 2*width)
			}
		}
	}
}

func TestLatencyCountDoesNotOverflow(t *testing.T) {
	s := New(Config[string]{ID: func(p string) string { return p }, Seed: "me", Policy: Fastest})
	s.Set([]string{"a", "b", "slow"})
	run := func(when string) {
		for range 500 {
			s.Report("a", nil, time.Millisecond)
			s.Report("b", nil, time.Millisecond)
			s.Report("slow", nil, 10*time.Millisecond)
		}
		slow := 0
		for range 3000 {
			if p, _ := s.Next(); p == "slow" {
				slow++
			}
		}
		if l := &s.peerSet.latency; slow > 100 || !l.hasSamples() || math.IsNaN(l.mean()) {
			t.Errorf("%s: the slow peer got %d of 3000 picks, mean latency = %v, hasSamples = %v, want at most 100 and a valid mean", when, slow, l.mean(), l.hasSamples())
		}
	}
	run("at first")
	s.peerSet.latency.count.Add(math.MaxInt32) // simulates that many reports
	run("after 2^31 reports")
	s.peerSet.latency.count.Add(math.MaxInt32 - 3500)
	run("after 2^32 reports")
	run("and later")
}

func TestFailureCountDoesNotOverflow(t *testing.T) {
	s := New(Config[string]{ID: func(p string) string { return p }})
	s.Set([]string{"a", "b"})
	stats := &s.peerSet.byID["a"].stats
	stats.consecutiveFailures.Store(math.MaxInt32)
	s.Report("a", io.EOF, 0)
	if n := stats.consecutiveFailures.Load(); n <= math.MaxInt32 {
		t.Errorf("consecutiveFailures = %d, want more than MaxInt32", n)
	}
}

// Serial numbers must be reused, because a point on the hash ring has only 24 bits to store one.
func TestSerialNumbersAreReused(t *testing.T) {
	s := New(Config[string]{ID: func(p string) string { return p }})
	for i := range 10 {
		s.Set([]string{fmt.Sprint(i)})
	}
	if n := s.peerSet.nextSerial; n != 2 {
		t.Errorf("nextSerial = %d after repeatedly replacing one peer, want 2", n)
	}
}
