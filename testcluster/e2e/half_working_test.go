package e2e

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/base/warning"
	"github.com/peerhq/peer/internal/testkit/memnet"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/testcluster"
)

// warnedBy returns the names of the nodes that have the warning code.
func warnedBy(w *World, nodes []*Node, code string) string {
	var names []string
	for _, n := range nodes {
		if slices.ContainsFunc(w.Status(n).Warnings, func(x api.Warning) bool { return x.Code == code }) {
			names = append(names, n.Name)
		}
	}
	return strings.Join(names, " ")
}

// changeLinksTo changes the links from all other nodes to n.
func changeLinksTo(w *World, n *Node, nodes []*Node, change func(*memnet.Link)) {
	for _, other := range testcluster.Without(nodes, n) {
		w.Net().ChangeLink(other.Host(), n.Host(), change)
	}
}

func TestNewFirewallIsNamedAndMovesNoTraffic(t *testing.T) {
	testcluster.Virtual(t, func(w *World) {
		p := w.StartMany(3)
		w.Whole(p, time.Minute)
		began := time.Now()
		w.Sleep(10 * time.Second)
		changeLinksTo(w, p[2], p, func(l *memnet.Link) { l.BlockNew = true })
		w.Sleep(65 * time.Second)
		if got := warnedBy(w, p, warning.NoConnection); got != "" {
			w.Errorf("after three failed dials, %q warn, want none", got)
		}
		w.Sleep(10 * time.Second)
		if got := warnedBy(w, p, warning.NoConnection); got != "p0 p1" {
			w.Fatalf("after four failed dials, %q warn, want p0 p1", got)
		}
		if text := connectionWarnings(w, p[0])[0].Text; !strings.Contains(text, "p2 (") || strings.Contains(text, "p1") {
			w.Errorf("the warning is %q, want it to name only p2", text)
		}
		w.Rotation(p[0], p)
		changeLinksTo(w, p[2], p, func(l *memnet.Link) { l.BlockNew = false })
		w.Sleep(6 * time.Second)
		if got := warnedBy(w, p, warning.NoConnection); got != "" {
			w.Errorf("after the repair, %q warn, want none", got)
		}
		w.Unharmed(began)
	})
}

func TestIdleMemberDialsEachPartnerOnceAMinute(t *testing.T) {
	testcluster.Virtual(t, func(w *World) {
		p := w.StartMany(3)
		w.Whole(p, time.Minute)
		w.Sleep(30 * time.Second)
		before := p[0].Host().Counters().Dials
		w.Sleep(3 * time.Minute)
		if got := p[0].Host().Counters().Dials - before; got != 6 {
			w.Errorf("dialled %d times in three minutes, want 6", got)
		}
	})
}

func TestPacketLossIsNamedOnTheFaultyHostOnly(t *testing.T) {
	slow.Simulation(t)
	testcluster.Virtual(t, func(w *World) {
		p := w.StartMany(3)
		w.Whole(p, time.Minute)
		w.Lose(p[2:], p[:2], 0.15)
		w.Lose(p[:2], p[2:], 0.15)
		w.Sleep(125 * time.Second)
		if got := warnedBy(w, p, warning.PacketsLost); got != "p2" {
			w.Errorf("after two lossy minutes, %q warn, want p2", got)
		}
		d, err := p[0].Client().Doctor(w.Context(), "p2")
		noError(w, err)
		if !slices.ContainsFunc(d.Findings, func(f api.Finding) bool { return strings.Contains(f.Text, "% of the round trips between it and p0") }) {
			w.Errorf("the doctor found %+v about p2, want the measured loss", d.Findings)
		}
		d, err = p[0].Client().Doctor(w.Context(), "p1")
		noError(w, err)
		measured := slices.ContainsFunc(d.Notes, func(n api.Note) bool { return n.Text == "it answered 100% of the test datagrams" })
		if !measured || len(d.Findings) > 0 {
			w.Errorf("the doctor found %+v and noted %+v about p1, want only that it lost nothing", d.Findings, d.Notes)
		}

		w.Heal()
		w.BlockUDP()
		w.Sleep(3 * time.Minute)
		if got := warnedBy(w, p, warning.PacketsLost); got != "" {
			w.Errorf("with blocked UDP, %q warn of loss, want none", got)
		}
		d, err = p[0].Client().Doctor(w.Context(), "p1")
		noError(w, err)
		if got := formatFindings(d); strings.Contains(got, warning.PacketsLost) || !strings.Contains(got, "udp p1") {
			w.Errorf("with blocked UDP, the doctor found %q, want udp and no loss", got)
		}
	})
}
