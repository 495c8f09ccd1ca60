package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/testcluster"
)

// derivedKeyFile returns a file with a gossip key that depends only on prefix.
func derivedKeyFile(w *World, prefix string) string {
	key, err := cluster.NewKey(strings.NewReader(strings.Repeat(prefix, 64)))
	if err != nil {
		w.Fatal(err)
	}
	file := filepath.Join(w.TB.TempDir(), "gossip.key")
	if err := os.WriteFile(file, []byte(key+"\n"), 0o600); err != nil {
		w.Fatal(err)
	}
	return file
}

// startWithOwnKey starts n agents whose key derives from prefix, and whose seed is podSeed.
func startWithOwnKey(w *World, prefix string, n int) (nodes []*Node) {
	file := derivedKeyFile(w, prefix)
	for i := range n {
		nodes = append(nodes, w.Start(Spec{Name: fmt.Sprint(prefix, i), Join: []string{"dns+" + podSeed}, KeyFile: file}))
	}
	return nodes
}

// wantKeyRefusalReport checks how n reports seeds that refuse its key: as "warning finding", as
// "note", or not at all.
func wantKeyRefusalReport(w *World, n *Node, want string) {
	w.Helper()
	var got []string
	if slices.ContainsFunc(w.Status(n).Warnings, func(w api.Warning) bool { return w.Code == "seeds_refuse_key" }) {
		got = append(got, "warning")
	}
	d, err := n.Client().Doctor(w.Context(), "")
	if err != nil {
		w.Fatal(err)
	}
	if len(d.Findings) > 0 {
		got = append(got, "finding")
	}
	if slices.ContainsFunc(d.Notes, func(n api.Note) bool { return n.About == "seeds" }) {
		got = append(got, "note")
	}
	if strings.Join(got, " ") != want {
		w.Errorf("%s reports %q, want %q; findings: %+v", n.Name, got, want, d.Findings)
	}
}

// Two pairs of hosts with different keys share a seed name, and then the old pair changes.
func TestSeedsThatRefuseTheKeyAreReported(t *testing.T) {
	for _, tt := range []struct {
		name   string
		change func(w *World, current, old []*Node)
		want   string
	}{
		{"one is down", func(_ *World, _, old []*Node) { old[0].PowerOff() }, "note"},
		{"both leave DNS", func(w *World, current, _ []*Node) { w.Resolve(podSeed, current...) }, ""},
		{"both get the key", func(w *World, _, old []*Node) {
			for _, n := range old {
				n.Stop()
				n.Restart(func(s *Spec) { s.KeyFile = derivedKeyFile(w, "new") })
			}
		}, ""},
		{"both get another label", func(_ *World, _, old []*Node) {
			for _, n := range old {
				n.Stop()
				n.Restart(func(s *Spec) { s.Cluster = "staging" })
			}
		}, ""},
		{"one is also a seed of its own", func(w *World, current, old []*Node) {
			old[0].PowerOff()
			current[0].Stop()
			current[0].Restart(func(s *Spec) { s.Join = append(s.Join, old[1].Addr()) })
		}, "note"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			testcluster.Virtual(t, func(w *World) {
				current := startWithOwnKey(w, "new", 2)
				old := startWithOwnKey(w, "old", 2)
				w.Resolve(podSeed, slices.Concat(current, old)...)
				w.Sleep(5 * time.Second)
				wantKeyRefusalReport(w, current[0], "warning finding")
				wantKeyRefusalReport(w, old[0], "warning finding")
				tt.change(w, current, old)
				w.Sleep(45 * time.Second)
				wantKeyRefusalReport(w, current[0], tt.want)
			})
		})
	}
}
