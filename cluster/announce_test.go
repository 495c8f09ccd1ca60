package cluster_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/cluster"
)

// Each change is visible as soon as its call returns, without any virtual time passing.
func TestChangeIsVisibleAsSoonAsItsCallReturns(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		p := w.group(3, keyed(testKey))[0]
		self := func() cluster.Member { return p.View().Lookup("p00")[0] }
		web := cluster.Service{Name: "web", Port: 80}
		withKey := func(call func(context.Context, []byte) (cluster.KeyReport, error), key []byte) func() error {
			return func() error {
				_, err := call(t.Context(), key)
				return err
			}
		}
		withFingerprint := func(call func(context.Context, string) (cluster.KeyReport, error), key []byte) func() error {
			return func() error {
				_, err := call(t.Context(), cluster.Fingerprint(key))
				return err
			}
		}
		primaryIs := func(key []byte) func() bool {
			return func() bool { return p.Keys()[0].Fingerprint == cluster.Fingerprint(key) }
		}
		for _, step := range []struct {
			name    string
			change  func() error
			visible func() bool
		}{
			{"SetTags", func() error { return p.SetTags(map[string]string{"k": "v"}) }, func() bool { return self().Tags["k"] == "v" }},
			{"SetServices", func() error { return p.SetServices([]cluster.Service{web}) }, func() bool { return len(self().Services) == 1 }},
			{"SetLoad", func() error { return p.SetLoad(web.Key(), 0.5) }, func() bool {
				load, _ := self().Load(web.Key())
				return load == 0.5
			}},
			{
				"SetCandidates", func() error { return p.SetCandidates([]cluster.Candidate{{Election: "db", ID: "one"}}, nil) },
				func() bool { return len(self().Candidates) == 1 },
			},
			{"SetDraining", func() error { return p.SetDraining(true, "") }, func() bool { return !self().Eligible() }},
			{"SetSeeds", func() error { return p.SetSeeds([]string{ip(1), ip(2)}) }, func() bool { return len(p.Stats().Seeds) == 2 }},
			{"InstallKey", withKey(p.InstallKey, otherKey), func() bool { return len(p.Keys()) == 2 }},
			{"UseKey", withFingerprint(p.UseKey, otherKey), primaryIs(otherKey)},
			{"RemoveKey", withFingerprint(p.RemoveKey, testKey), func() bool { return len(p.Keys()) == 1 }},
			{"Rotate", withKey(p.Rotate, testKey), primaryIs(testKey)},
		} {
			if step.visible() {
				t.Fatalf("the effect of %s is already visible before the call", step.name)
			}
			if err := step.change(); err != nil {
				t.Fatalf("calling %s failed: %v", step.name, err)
			}
			if !step.visible() {
				t.Errorf("%s returned, but its effect is not visible yet", step.name)
			}
		}
	})
}

// A member that starts in the draining state is never eligible, even though the others learn of it
// before they receive its record.
func TestMemberThatStartsDrainingIsNeverEligible(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		others := w.group(5)
		app := w.start("app", 10, seeds(0), func(c *cluster.Config) { c.Draining = true })
		w.start("bystander", 11, seeds(0))
		eligibleEverywhere := func(name string) func() bool {
			return func() bool {
				return all(others, func(p *peer) bool { return slices.ContainsFunc(p.View().Lookup(name), cluster.Member.Eligible) })
			}
		}
		w.within(time.Second, "the bystander is eligible", eligibleEverywhere("bystander"))
		settle()
		for i, p := range others {
			for _, e := range p.events() {
				if e.Member.Name == "app" && e.Member.Eligible() {
					t.Errorf("peer %d shows the draining member as eligible after the event %q, want ineligible", i, e.Type)
				}
			}
		}
		if err := app.SetDraining(false, ""); err != nil {
			t.Fatal(err)
		}
		w.within(time.Second, "app is eligible after its drain", eligibleEverywhere("app"))
	})
}

// A member stops draining and then crashes. A newcomer cannot fetch its record, but must not show
// it as draining.
func TestMemberThatCrashesAfterDrainEndsIsNotShownAsDraining(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		others := w.group(2)
		app := w.start("app", 10, seeds(0), func(c *cluster.Config) { c.Draining = true })
		if err := app.SetDraining(false, ""); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		app.host.Crash()
		check := func(p *peer) {
			t.Helper()
			w.within(time.Minute, "the member is declared failed", func() bool { return p.View().Count(cluster.Failed) == 1 })
			if p.View().Lookup("app")[0].Draining {
				t.Errorf("%s shows the crashed member as draining, although its drain ended before the crash", p.Self().Name)
			}
		}
		check(others[0])
		check(w.start("newcomer", 11, seeds(0)))
	})
}

// Within a second, every member shows a draining peer as alive but ineligible, with the reason.
func TestDrainingMemberIsAliveButIneligible(t *testing.T) {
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
		w.within(time.Second, "p01 is draining in every view", all(true, "new kernel"))
		if n := ps[0].View().Draining(); n != 1 {
			t.Errorf("View.Draining() = %d, want 1", n)
		}
		if err := ps[1].SetDraining(true, strings.Repeat("x", 201)); err == nil || !strings.Contains(err.Error(), "shorten it to 200") {
			t.Errorf("SetDraining with a 201-byte reason = %v, want an error that names the limit of 200", err)
		}
		if err := ps[1].SetDraining(false, ""); err != nil {
			t.Fatal(err)
		}
		w.within(time.Second, "p01 is eligible in every view", all(false, ""))
	})
}
