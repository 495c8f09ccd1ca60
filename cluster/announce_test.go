package cluster_test

import (
	"strings"
	"testing"
	"time"
)

// A peer that drains is eligible nowhere within a second, with the reason, and is
// alive all the while.
func TestDraining(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ps := w.group(5)
		settle()
		all := func(draining bool, reason string) func() bool {
			return func() bool {
				for _, p := range ps {
					m := p.View().Lookup("p01")[0]
					if !m.Live() || m.Eligible() == draining || m.DrainReason != reason {
						return false
					}
				}
				return true
			}
		}
		if err := ps[1].SetDraining(true, "new kernel"); err != nil {
			t.Fatal(err)
		}
		w.within(time.Second, "nobody hands it out", all(true, "new kernel"))
		if n := ps[0].View().Draining(); n != 1 {
			t.Errorf("%d members drain, want 1", n)
		}
		if err := ps[1].SetDraining(true, strings.Repeat("x", 201)); err == nil || !strings.Contains(err.Error(), "shorten it to 200") {
			t.Errorf("a long reason: %v", err)
		}
		if err := ps[1].SetDraining(false, ""); err != nil {
			t.Fatal(err)
		}
		w.within(time.Second, "everybody hands it out", all(false, ""))
	})
}
