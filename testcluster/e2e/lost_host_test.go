package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/memfs"
	"github.com/peerhq/peer/testcluster"
)

func TestFailedHostStaysFailedWhenOthersGetItsAddress(t *testing.T) {
	testcluster.Virtual(t, func(w *World) {
		p := w.StartMany(4)
		w.Whole(p, time.Minute)
		host := p[3]
		host.PowerOff()
		w.AllSee(p[:3], "p3", "failed", time.Minute)
		host.Restart(func(s *Spec) { s.Name, s.FS = "spot", new(memfs.FS) })
		w.AllSee(p[:3], "spot", "alive", 10*time.Second)
		w.Sleep(time.Minute)
		w.AllSee(p[:3], "p3", "failed", 0)
		d, err := p[0].Client().Doctor(w.Context(), "")
		noError(w, err)
		if formatFindings(d) != "failed p3" || !strings.Contains(d.Findings[0].Text, "spot now has its address") {
			w.Errorf("the doctor found %+v, want that spot has the address of p3", d.Findings)
		}

		host.Kill()
		w.AllSee(p[:3], "spot", "failed", time.Minute)
		d, err = p[0].Client().Doctor(w.Context(), "")
		noError(w, err)
		if got := formatFindings(d); !strings.Contains(got, "p3") || !strings.Contains(got, "spot") {
			w.Errorf("the doctor found %q, want both members that failed at that address", got)
		}
	})
}

func TestOldPauseDoesNotDelayAFailure(t *testing.T) {
	testcluster.Virtual(t, func(w *World) {
		p := w.StartMany(4)
		w.Whole(p, time.Minute)
		w.Sleep(10 * time.Second)
		p[3].Pause()
		w.AllSee(p[:3], "p3", "suspect", 4*time.Second)
		p[3].Resume()
		w.Whole(p, 10*time.Second)
		w.Sleep(65 * time.Second)
		p[3].PowerOff()
		w.AllSee(p[:3], "p3", "failed", 40*time.Second)
	})
}

func TestCrashesCountAsFlapsAndCleanRestartsDoNot(t *testing.T) {
	testcluster.Virtual(t, func(w *World) {
		p := w.StartMany(3)
		for i, step := range []struct {
			end  func()
			want int
		}{{p[2].Stop, 0}, {p[2].Kill, 1}, {p[2].Stop, 1}, {p[2].PowerOff, 2}} {
			w.Whole(p, time.Minute)
			w.Sleep(5 * time.Second)
			step.end()
			w.Sleep(3 * time.Second)
			p[2].Restart(nil)
			w.Whole(p, 2*time.Second) // a crash causes no damping
			members, err := w.Members(p[0])
			noError(w, err)
			if members["p2"].Flaps != step.want || members["p1"].Flaps != 0 {
				w.Errorf("after restart %d, p2 has %d flaps and p1 has %d, want %d and 0", i+1, members["p2"].Flaps, members["p1"].Flaps, step.want)
			}
		}
	})
}
