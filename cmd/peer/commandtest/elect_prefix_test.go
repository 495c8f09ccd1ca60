//go:build linux

package commandtest

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/peerhq/peer/internal/testkit/testenv"
)

// A standby starts its guard while it is still waiting. --prefix-output must work once the standby
// is elected, whether it locks directly in Redis or through the agent.
func TestPrefixOutputWorksAfterAStandbyIsElected(t *testing.T) {
	for _, host := range []string{"a", "b"} {
		t.Run(host, func(t *testing.T) {
			e := newElectionCluster(t, host)
			held, err := lockClient(t, e.redis).Acquire(t.Context(), "work")
			if err != nil {
				t.Fatal(err)
			}
			p := e.startCandidateWith(host, []string{"--prefix-output"}, "sh", "-c", `seq 30000; printf last; printf oops >&2; exit 3`)
			e.awaitStandbys(1)
			_ = held.Release(t.Context())
			if code := p.code(); code != 3 {
				t.Errorf("peer elect: exit status %d, want 3", code)
			}
			var want strings.Builder
			for i := range 30000 {
				fmt.Fprintln(&want, "work:", i+1)
			}
			if got := p.out.String(); got != want.String()+"work: last\n" {
				t.Errorf("the output has %d bytes, and ends with %q, want every line with its prefix", len(got), got[max(len(got)-40, 0):])
			}
			if !p.stderrContains("\nwork: oops\n")() {
				t.Errorf("stderr is %q, want it to contain \"work: oops\"", &p.errOut)
			}
		})
	}
}

func TestPrefixOutputLabelsEachLineWithItsShard(t *testing.T) {
	e := newElectionCluster(t, "a")
	// Each worker writes its lines in two pieces. Its first run fails in the middle of a line.
	const worker = `cd "$0"; s=$PEER_SHARD
		if mkdir ran$s 2>/dev/null; then printf crash; exit 1; fi
		trap 'printf bye; exit' TERM
		for i in $(seq 200); do printf "$s-"; echo $s; done
		echo ready >&2; sleep 600 & wait`
	p := e.startCandidateWith("a", []string{"--shards=3", "--prefix-output"}, "sh", "-c", worker, e.dir)
	for shard := range 3 {
		testenv.Eventually(t, "the worker is ready", p.stderrContains(fmt.Sprintf("\nwork/%d: ready\n", shard)))
	}
	_ = p.Process.Signal(syscall.SIGTERM)
	p.code()
	got := map[string][]string{}
	for line := range strings.Lines(p.out.String()) {
		lock, text, _ := strings.Cut(line, ": ")
		got[lock] = append(got[lock], text)
	}
	for shard := range 3 {
		want := slices.Concat([]string{"crash\n"}, slices.Repeat([]string{fmt.Sprintf("%d-%d\n", shard, shard)}, 200), []string{"bye\n"})
		if lines := got[fmt.Sprint("work/", shard)]; !slices.Equal(lines, want) || len(got) != 3 {
			t.Errorf("shard %d (of %d prefixes) wrote %q, want 3 prefixes and %q", shard, len(got), lines, want)
		}
	}
}
