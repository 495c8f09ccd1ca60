package cron

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/crontab"
)

var start = time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)

// mailedAt returns in which of the given minutes after start the mistakes are printed.
func mailedAt(path string, mistakes []crontab.Mistake, minutes ...int) []int {
	return slices.DeleteFunc(minutes, func(m int) bool { return !ShouldMail(path, mistakes, start.Add(time.Duration(m)*time.Minute)) })
}

func TestMistakesAreMailedWhenTheyChangeAndThenDaily(t *testing.T) {
	t.Setenv("XDG_STATE_HOME", t.TempDir())
	one, other := []crontab.Mistake{{Line: 1}}, []crontab.Mistake{{Line: 2}}
	got := slices.Concat(
		mailedAt("f", one, 0, 1, 1439, 1445, 1446), mailedAt("f", other, 1447, 1448), mailedAt("f", nil, 1449), mailedAt("f", other, 1450, 1451),
		mailedAt("another file", other, 1452),
	)
	if want := []int{0, 1445, 1447, 1450, 1452}; !slices.Equal(got, want) {
		t.Errorf("mailed in the minutes %v, want %v", got, want)
	}
}

func TestUserWhoCanStoreNothingGetsMistakesAfterAChangeAndThenDaily(t *testing.T) {
	path := filepath.Join(t.TempDir(), "jobs.cron")
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Chtimes(path, start, start.Add(20*time.Second)); err != nil {
		t.Fatal(err)
	}
	t.Setenv("XDG_STATE_HOME", path) // not a directory
	if got, want := mailedAt(path, []crontab.Mistake{{Line: 1}}, 1, 2, 3, 1440, 1441, 1442), []int{1, 1441}; !slices.Equal(got, want) {
		t.Errorf("mailed in the minutes %v, want %v", got, want)
	}
}
