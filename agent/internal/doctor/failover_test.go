package doctor

import (
	"fmt"
	"strings"
	"testing"

	"github.com/peerhq/peer/lockclient"
)

func TestMissingFailoverIsAProblemOnlyWithThreeServers(t *testing.T) {
	broken := lockclient.Forecast{Problem: "too few votes", Fix: "reset"}
	for _, tt := range []struct {
		servers             int
		forecast            lockclient.Forecast
		findings, attention int
	}{
		{3, broken, 1, 0},
		{2, broken, 0, 1},
		{0, broken, 0, 1},
		{3, lockclient.Forecast{Survives: true}, 0, 0},
		{3, lockclient.Forecast{Notes: []string{"not checked"}}, 0, 0},
	} {
		d := new(diagnosis)
		d.checkFailover(tt.servers, tt.forecast)
		attention := 0
		for _, note := range d.Notes {
			if note.Warning {
				attention++
			}
		}
		if len(d.Findings) != tt.findings || attention != tt.attention {
			t.Errorf("with %d servers and %+v: findings = %v, notes = %v; want %d findings and %d notes that need attention",
				tt.servers, tt.forecast, d.Findings, d.Notes, tt.findings, tt.attention)
		}
	}
}

func TestSplitWarningNamesEachPlaceOnce(t *testing.T) {
	for _, tt := range []struct {
		theirs, ours lockPlace
		want         string
	}{
		{lockPlace{"one", ""}, lockPlace{"two", ""}, "its locks are at one, and those of a at two"},
		{lockPlace{"one", ""}, lockPlace{"one", ""}, "both use one, but"},
		{lockPlace{"one", "x:1"}, lockPlace{"one", "y:1"}, "name the primary x:1, and those of a name y:1"},
		{lockPlace{"one", "127.0.0.1:1"}, lockPlace{"one", "127.0.0.1:1"}, "name the primary 127.0.0.1:1, but"},
	} {
		remote := memberReport{RedisPrimary: tt.theirs.primary}
		remote.Locks.Backend.Keyspace = tt.theirs.keyspace
		if got := fmt.Sprint(splitWarning("b", remote, "a", tt.ours)); !strings.Contains(got, tt.want) {
			t.Errorf("with %v there and %v here, the warning is %s, want %q", tt.theirs, tt.ours, got, tt.want)
		}
	}
}
