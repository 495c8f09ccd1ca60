package cron

import (
	"slices"
	"testing"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
)

func TestOutageNamesEachJobAtMostOnceAnHour(t *testing.T) {
	t.Setenv("XDG_STATE_HOME", t.TempDir())
	down := func(name string) result { return result{Code: exit.Unavailable, Message: "down", name: name} }
	clash := result{Code: exit.Timeout, Message: "clash", name: "often"}
	for _, c := range []struct {
		minute  time.Duration
		results []result
		want    []string
	}{
		{0, []result{down("often")}, []string{"down; so often did not run on this host"}},
		{1, []result{down("often")}, nil},
		{30, []result{down("often"), down("daily")}, []string{"down; so daily did not run on this host"}},
		{59, []result{clash, down("daily")}, []string{"clash"}},
		{60, []result{down("often"), down("daily")}, []string{"down; so often did not run on this host"}},
	} {
		if got := summarize(withoutKnownOutages("f", c.results, start.Add(c.minute*time.Minute))); !slices.Equal(got, c.want) {
			t.Errorf("minute %d: printed %q, want %q", c.minute, got, c.want)
		}
	}
}
