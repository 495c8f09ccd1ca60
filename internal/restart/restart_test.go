//go:build unix

package restart

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// In each case the socket's directory has just changed.
func TestRanRecentlyDistinguishesRestartFromOutage(t *testing.T) {
	for name, tc := range map[string]struct {
		dir         string
		age         time.Duration // age of the .alive file; 0 if there is none
		failedStart bool
		want        bool
	}{
		"restart":                  {dir: "tmp", age: 4 * time.Second, want: true},
		"outage":                   {dir: "peer", age: 5 * time.Second},
		"clock set back":           {dir: "peer", age: -time.Hour},
		"busy or new directory":    {dir: "tmp"},
		"v0.7.0 has stopped":       {dir: "peer", want: true},
		"crash loop since boot":    {dir: "peer", failedStart: true},
		"crash loop after serving": {dir: "peer", age: time.Minute, failedStart: true},
		"one failed start":         {dir: "peer", age: time.Second, failedStart: true, want: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), tc.dir)
			socket := filepath.Join(dir, "peer.sock")
			check(t, os.Mkdir(dir, 0o755))
			if tc.age != 0 {
				check(t, touch(socket+".alive", time.Now().Add(-tc.age)))
			}
			if tc.failedStart {
				check(t, MarkFailedStart(socket))
			}
			check(t, os.Chtimes(dir, time.Now(), time.Now()))
			if got := RanRecently(socket); got != tc.want {
				t.Errorf("%s: RanRecently() = %v, want %v", name, got, tc.want)
			}
		})
	}
}

func TestMarkAliveReplacesSymlinkWithRegularFile(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "peer.sock")
	check(t, os.Symlink("target", socket+".alive"))
	check(t, MarkAlive(socket))
	info, err := os.Lstat(socket + ".alive")
	check(t, err)
	if !info.Mode().IsRegular() {
		t.Errorf("mode of the .alive file = %v, want a regular file", info.Mode())
	}
}
