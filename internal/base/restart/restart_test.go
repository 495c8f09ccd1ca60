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

func TestRanRecentlyDistinguishesRestartFromOutage(t *testing.T) {
	for name, tc := range map[string]struct {
		age  time.Duration // age of the .alive file; 0 if there is none
		want bool
	}{
		"restart":        {age: 4 * time.Second, want: true},
		"outage":         {age: 5 * time.Second},
		"clock set back": {age: -time.Hour},
		"never served":   {},
	} {
		synctest.Test(t, func(t *testing.T) {
			socket := filepath.Join(t.TempDir(), "peer.sock")
			if tc.age != 0 {
				check(t, touch(socket+".alive", time.Now().Add(-tc.age)))
			}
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
