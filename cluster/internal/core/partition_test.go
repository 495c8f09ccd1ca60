package core

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/slow"
)

// cost is the time and traffic of one phase of a partition.
type cost struct {
	took             time.Duration
	datagrams, dials int // counts per member, until 5 s after the views converged
}

// partition splits a cluster of n members in half and then heals it. falseSuspicions counts how
// often a member was shown as out of rotation within its own half.
func partition(t *testing.T, n int) (cut, heal cost, falseSuspicions int) {
	s := newScenario(max(firstSeed(), 1))
	w := s.w
	s.do("start " + strconv.Itoa(n))
	s.do("run 20s")
	s.do("mark")
	phase := func(command string) (c cost) {
		packets := w.packets
		clear(w.dials)
		s.do(command)
		// Checking all views takes n² steps, so poll instead of checking after every change.
		const lookEvery = 20 * time.Millisecond
		var took time.Duration
		for ; !s.holds("whole", nil); took += lookEvery {
			if took > time.Minute {
				t.Fatalf("%s: the views did not converge within a minute", command)
			}
			w.run(lookEvery)
		}
		t.Logf("%s: converged after %v", command, took)
		w.run(5 * time.Second)
		for _, d := range w.dials {
			c.dials += d
		}
		return cost{took, int(w.packets-packets) / n, c.dials / n}
	}
	cut = phase(fmt.Sprintf("cut n1-n%d | n%d-n%d", n/2, n/2+1, n))
	heal = phase("heal")
	for _, ch := range w.history[s.marked:] {
		if o := w.proc(ch.about); ch.from == Alive && ch.to > Alive && (o.h.index < n/2) == (ch.viewer.h.index < n/2) {
			falseSuspicions++
		}
	}
	t.Logf("%d members: cut %+v, heal %+v, wronged %d", n, cut, heal, falseSuspicions)
	return cut, heal, falseSuspicions
}

// The traffic per member during a partition barely grows with the size of the cluster.
func TestPartitionCostIsBounded(t *testing.T) {
	slow.Simulation(t)
	smallCut, smallHeal, smallFalseSuspicions := partition(t, 50)
	cut, heal, falseSuspicions := partition(t, 200)
	small := smallCut.datagrams + smallHeal.datagrams
	large := cut.datagrams + heal.datagrams
	if 2*large > 3*small {
		t.Errorf("%d datagrams per member with 200 members and %d with 50, want at most 1.5 times as many", large, small)
	}
	checkPartition(t, cut, heal, falseSuspicions+smallFalseSuspicions)
}

// checkPartition asserts the limits that hold at every size.
func checkPartition(t *testing.T, cut, heal cost, falseSuspicions int) {
	t.Helper()
	if cut.dials > 25 {
		t.Errorf("%d dials per member during the partition, want at most 25", cut.dials)
	}
	if cut.took > 6*time.Second || heal.took > 4*time.Second || falseSuspicions > 0 {
		t.Errorf("partition detected after %v (want at most 6 s), healed after %v (want at most 4 s), with %d false suspicions (want 0)", cut.took, heal.took, falseSuspicions)
	}
}

// A cluster of 1,000 members, the largest documented size, detects a partition and heals within the
// same limits as a small cluster.
func TestThousandMembersDetectAndHealPartitionInTime(t *testing.T) {
	slow.Long(t)
	slow.WithoutRace(t)
	cut, heal, falseSuspicions := partition(t, 1000)
	checkPartition(t, cut, heal, falseSuspicions)
}

// The cluster as a whole dials a failed host at most twice a second, even right after the failure.
func TestClusterWideDialsToFailedHostAreLimited(t *testing.T) {
	slow.Simulation(t)
	s := newScenario(1)
	for _, line := range []string{"start 100", "run 20s", "kill n7", "run 1s"} {
		s.do(line)
	}
	clear(s.w.dials)
	s.do("run 100s")
	if n := s.w.dials[s.w.host("n7").addr]; n < 100 || n > 200 {
		t.Errorf("the cluster dialled the failed host %d times in 100 s, want 100 to 200", n)
	}
}
