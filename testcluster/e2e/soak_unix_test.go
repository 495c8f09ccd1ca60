//go:build unix

package e2e

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/testcluster"
)

// TestSoakOfProcessesConvergesUnderRandomFaults runs TestSoakConvergesWithoutLeaksUnderRandomFaults with real binaries for the duration in PEER_TEST_SOAK. It also
// has all hosts contend for one lock, and injects Redis faults.
func TestSoakOfProcessesConvergesUnderRandomFaults(t *testing.T) {
	lasts, err := time.ParseDuration(cmp.Or(os.Getenv("PEER_TEST_SOAK"), "0s"))
	if err != nil {
		t.Fatal("PEER_TEST_SOAK is invalid:", err)
	}
	if lasts <= 0 {
		t.Skip("by hand: it takes as long as PEER_TEST_SOAK says, such as 10m")
	}
	testcluster.Namespaces(t, func(w *World) {
		seed := slow.Seed()
		nodes := []*Node{w.Start(Spec{Name: "p0", Redis: true})}
		for i := 1; i < 6; i++ {
			nodes = append(nodes, w.Start(Spec{Name: fmt.Sprint("p", i), Redis: true, Join: []string{nodes[0].Addr()}}))
		}
		w.Whole(nodes, 10*time.Second)
		w.Logf("seed %d", seed)
		c := &contenders{w: w, nodes: nodes, section: testenv.NewSection(t), dir: t.TempDir(), r: rand.New(rand.NewPCG(seed, 1))}
		defer c.kill()
		faults := soak(w, nodes, seed, lasts, c.round)
		c.checkBothModes()
		w.Logf("seed %d: %d faults in %v, %d times in the critical section", seed, faults, lasts, c.section.Entries())
	})
}
