package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/base/warning"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/testcluster"
)

const unconnectedLogLine = "this member cannot reach"

func connectionWarnings(w *World, n *Node) []api.Warning {
	return slices.DeleteFunc(w.Status(n).Warnings, func(x api.Warning) bool { return x.Code != warning.NoConnection })
}

func TestBrokenPathRaisesOneWarningAndChangesNothingElse(t *testing.T) {
	testcluster.Virtual(t, func(w *World) {
		p := w.StartMany(3)
		w.Whole(p, time.Minute)
		w.Sleep(10 * time.Second)
		expectWarnings := func(when string, want ...int) {
			for i, n := range p {
				if got := connectionWarnings(w, n); len(got) != want[i] {
					w.Errorf("%s, %s has the warnings %+v, want %d", when, n.Name, got, want[i])
				}
			}
		}
		w.Cut(p[1:2], p[2:])
		w.Sleep(15 * time.Second)
		expectWarnings("15 s after the cut", 0, 0, 0)
		w.Sleep(3 * time.Second)
		expectWarnings("18 s after the cut", 0, 1, 1)
		for i, want := range []string{"no_connection p1", "tcp_to p2", "tcp_to p1"} {
			if verdict := w.Status(p[i]).Verdict; !verdict.OK {
				w.Errorf("the verdict of %s = %+v, want ok", p[i].Name, verdict)
			}
			w.Rotation(p[i], p)
			d, err := p[i].Client().Doctor(w.Context(), "")
			noError(w, err)
			if got := formatFindings(d); got != want {
				w.Errorf("the doctor on %s found %q, want %q", p[i].Name, got, want)
			}
		}
		w.Heal()
		w.Sleep(10 * time.Second)
		expectWarnings("after the repair", 0, 0, 0)
		if got := strings.Count(p[1].Log(), unconnectedLogLine); got != 1 {
			w.Errorf("p1 logged the warning %d times, want once", got)
		}
	})
}

func TestOneWarningNamesAllUnreachableNeighbours(t *testing.T) {
	testcluster.Virtual(t, func(w *World) {
		p := w.StartMany(7)
		w.Whole(p, time.Minute)
		w.Sleep(10 * time.Second)
		w.Cut(p[1:2], p[2:4])
		w.Sleep(20 * time.Second)
		want := fmt.Sprintf("p2 (%s), p3 (%s)", p[2].Addr(), p[3].Addr())
		if got := connectionWarnings(w, p[1]); len(got) != 1 || !strings.Contains(got[0].Text, want) {
			w.Errorf("p1 has the warnings %+v, want one that names %s", got, want)
		}
	})
}

func TestOtherFaultsRaiseNoConnectionWarning(t *testing.T) {
	slow.Simulation(t)
	for _, size := range []int{3, 10} {
		t.Run(fmt.Sprint(size, " members"), func(t *testing.T) {
			testcluster.Virtual(t, func(w *World) { staysQuietAboutConnections(w, w.StartMany(size)) })
		})
	}
}

func staysQuietAboutConnections(w *World, p []*Node) {
	for _, fault := range []struct {
		name       string
		begin, end func()
	}{
		{"10% loss", func() { w.Lose(p, p, 0.1) }, w.Heal},
		{"blocked UDP", w.BlockUDP, w.Heal},
		{"a pause", p[1].Pause, p[1].Resume},
		{"a restart", p[1].Kill, func() { p[1].Restart(nil) }},
		{"a power loss", p[2].PowerOff, func() { p[2].Restart(nil) }},
		{"a pulled cable", func() { w.Isolate(p[1]) }, w.Heal},
	} {
		w.Whole(p, 6*time.Minute)
		fault.begin()
		w.Sleep(30 * time.Second)
		fault.end()
		w.Sleep(20 * time.Second)
		for _, n := range p {
			if strings.Contains(n.Log(), unconnectedLogLine) {
				w.Fatalf("%s warned of a broken path after %s, want no warning", n.Name, fault.name)
			}
		}
	}
}
