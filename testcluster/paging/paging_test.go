package paging

import (
	"maps"
	"runtime/debug"
	"slices"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/slow"
)

// A situation is something that happens to a healthy site, and what the person on call must see.
type situation struct {
	name       string
	monitoring monitoring
	ephemeral  bool        // all hosts are ephemeral
	majority   bool        // Redis has three servers, and the agents have redis.majority_of
	before     func(*site) // prepares the site before the recording starts; may be nil
	then       func(*site)

	alerts []alert // all alerts that fire
	// tiles has the dashboard's tiles that are not 0 at the end. If it is empty, no tile may be above 0
	// at any time. If it is nil, the tiles are not checked.
	tiles tiles
}

type tiles map[string]float64

// An alert is expected to fire.
type alert struct {
	name     string        // see alertName
	within   time.Duration // from the start of the situation
	resolves bool          // otherwise it fires without interruption until the end
}

func fires(within time.Duration, name string) alert { return alert{name, within, false} }

func firesAndResolves(within time.Duration, name string) alert { return alert{name, within, true} }

// shortestNotified is how long an alert must fire to be sent even if Prometheus evaluates its rules
// only once a minute, which is the default.
const shortestNotified = time.Minute

func TestShippedAlertsAndTilesMatchEachSituation(t *testing.T) {
	slow.LargeSimulation(t)
	shipped := loadShipped(t)
	defer debug.SetGCPercent(debug.SetGCPercent(1000)) // the simulated Redis makes much garbage, and the heap is small
	for _, sit := range slices.Concat(faults, retriedJobs, minorities, failovers, customSetups, ordinaryWork) {
		t.Run(sit.name, func(t *testing.T) {
			samples := record(t, sit, shipped.words)
			t.Parallel() // only now, because virtual time must have the process to itself
			rules := shipped
			if sit.monitoring.routed {
				rules = shipped.withRoutingLabel(t)
			}
			got := rules.replay(t, samples)
			checkAlerts(t, got.alerts, sit.alerts)
			if sit.tiles != nil {
				checkTiles(t, slices.Sorted(maps.Keys(shipped.tiles)), got, sit.tiles)
			}
		})
	}
}

func checkAlerts(t *testing.T, got map[string]firing, want []alert) {
	for _, name := range slices.Sorted(maps.Keys(got)) {
		f := got[name]
		t.Logf("%s: from %.0f s to %.0f s", name, f.first.Seconds(), f.last.Seconds())
		if !slices.ContainsFunc(want, func(a alert) bool { return a.name == name }) {
			t.Errorf("%s fired, want it to stay quiet", name)
		}
	}
	for _, a := range want {
		f, fired := got[a.name]
		resolved := f.first+f.total <= watched
		switch {
		case !fired:
			t.Errorf("%s did not fire", a.name)
		case f.first <= 0 || f.first > a.within:
			t.Errorf("%s fired after %v, want within %v", a.name, f.first, a.within)
		case f.total < shortestNotified:
			t.Errorf("%s fired for %v, want at least %v", a.name, f.total, shortestNotified)
		case resolved != a.resolves:
			t.Errorf("%s: resolved = %v, want %v", a.name, resolved, a.resolves)
		}
	}
}

func checkTiles(t *testing.T, titles []string, got outcome, want tiles) {
	for title := range want {
		if !slices.Contains(titles, title) {
			t.Errorf("the dashboard has no tile %q", title)
		}
	}
	for _, title := range titles {
		value, hasData := got.tiles[title]
		switch {
		case !hasData:
			t.Errorf("the tile %q shows no data, want %v", title, want[title])
		case value != want[title]:
			t.Errorf("the tile %q shows %v, want %v", title, value, want[title])
		case len(want) == 0 && got.tilePeaks[title] > 0:
			t.Errorf("the tile %q showed %v for a while, want 0 throughout", title, got.tilePeaks[title])
		}
	}
}
