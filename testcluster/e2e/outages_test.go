package e2e

import (
	"fmt"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/memfs"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/testcluster"
)

// wantOutages compares the history of n with want, whose lines are NAME CAUSE END, and returns it.
func wantOutages(w *World, n *Node, want ...string) []api.Outage {
	w.Helper()
	history, err := n.Client().Outages(w.Context(), "")
	noError(w, err)
	var got []string
	for _, o := range history.Outages {
		got = append(got, strings.TrimSpace(fmt.Sprint(o.Name, " ", o.Cause, " ", o.End)))
	}
	if !slices.Equal(got, want) {
		w.Fatalf("%s has recorded %q, want %q\n%+v", n.Name, got, want, history.Outages)
	}
	return history.Outages
}

// wantPeriod checks the start and the length of o to within the time that detection takes.
func wantPeriod(w *World, o api.Outage, start time.Time, length time.Duration) {
	w.Helper()
	const tolerance = 4 * time.Second
	got := time.Duration(o.LengthMS) * time.Millisecond
	if o.Start.Sub(start).Abs() > tolerance || (got-length).Abs() > tolerance {
		w.Errorf("the outage %+v began at %v and lasted %v, want %v and %v", o, o.Start, got, start.UTC(), length)
	}
}

// startOnDisks starts n members, and returns when they have all known one another for a while.
func startOnDisks(w *World, n int) (nodes []*Node, disks []*memfs.FS) {
	for i := range n {
		disks = append(disks, new(memfs.FS))
		spec := Spec{Name: fmt.Sprint("p", i), FS: disks[i]}
		if i > 0 {
			spec.Join = []string{nodes[0].Addr()}
		}
		nodes = append(nodes, w.Start(spec))
	}
	w.Whole(nodes, time.Minute)
	w.Sleep(20 * time.Second)
	return nodes, disks
}

func spoilHistory(w *World, disk *memfs.FS, spoil func([]byte) []byte) {
	i := slices.IndexFunc(disk.Files(), func(name string) bool { return strings.HasSuffix(name, "outages.json") })
	if i < 0 {
		w.Fatalf("the data dir has %q, want outages.json", disk.Files())
	}
	disk.Spoil(disk.Files()[i], spoil)
}

// reboot starts n as if its host had booted. Simulated hosts share this machine's boot id.
func reboot(w *World, n *Node, disk *memfs.FS) {
	spoilHistory(w, disk, func(b []byte) []byte {
		return regexp.MustCompile(`"boot":"[^"]*"`).ReplaceAll(b, []byte(`"boot":"earlier"`))
	})
	n.Restart(nil)
}

func rebootEnd() string {
	if runtime.GOOS == "linux" {
		return "rebooted"
	}
	return "restarted"
}

func TestHistoryTellsTheKindsOfOutageApart(t *testing.T) {
	slow.Simulation(t)
	testcluster.Virtual(t, func(w *World) {
		p, disks := startOnDisks(w, 7)
		var starts []time.Time
		for _, fault := range []struct{ begin, end func() }{
			{p[1].Kill, func() { p[1].Restart(nil) }},
			{p[2].Stop, func() { p[2].Restart(nil) }},
			{func() { w.Isolate(p[4]) }, w.Heal},
			{p[5].PowerOff, func() { reboot(w, p[5], disks[5]) }},
		} {
			starts = append(starts, time.Now())
			fault.begin()
			w.Sleep(40 * time.Second)
			fault.end()
			w.Whole(p, time.Minute)
			w.Sleep(30 * time.Second)
		}
		want := []string{"p1 crashed restarted", "p2 left restarted", "p4 overdue cut_off", "p5 overdue " + rebootEnd()}
		for i, o := range wantOutages(w, p[0], want...) {
			wantPeriod(w, o, starts[i], 40*time.Second)
			if o.StartInexact || o.EndInexact || o.Blind {
				w.Errorf("%+v is marked as inexact or blind, want neither", o)
			}
		}
		// Each victim shows its own time as a blind spot, and blames nobody for it.
		wantOutages(w, p[1], "p1 down restarted", want[1], want[2], want[3])
		wantOutages(w, p[2], want[0], "p2 stopped restarted", want[2], want[3])
		wantOutages(w, p[4], want[0], want[1], "p4 alone back", want[3])

		one, err := p[2].Client().Outages(w.Context(), "p5")
		noError(w, err)
		if len(one.Outages) != 2 || !one.Outages[0].Blind || one.Outages[1].Name != "p5" {
			w.Errorf("the outages of p5 are %+v, want the observer's blind spot and one of p5", one.Outages)
		}
	})
}

// This needs real processes, because the timers of a simulated agent keep running while it is paused.
func TestHistoryNamesAPause(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	testcluster.Processes(t, func(w *World) {
		p := w.StartMany(3)
		w.Whole(p, time.Minute)
		w.Sleep(3 * time.Second) // lets the streams open
		p[2].Pause()
		w.AllSee(p[:2], "p2", "suspect", 30*time.Second)
		w.Sleep(time.Second)
		p[2].Resume()
		for observer, isPause := range map[*Node]func(api.Outage) bool{
			p[0]: func(o api.Outage) bool { return !o.Blind && o.End == api.EndPaused },
			p[2]: func(o api.Outage) bool { return o.Blind && o.Cause == api.OutagePaused },
		} {
			w.Eventually(2*time.Minute, observer.Name+" has recorded the pause", func() error {
				history, err := observer.Client().Outages(w.Context(), "p2")
				if err == nil && !slices.ContainsFunc(history.Outages, isPause) {
					err = fmt.Errorf("it has %+v", history.Outages)
				}
				return err
			})
		}
	})
}

func TestRestartedAgentKeepsTheTimesOfOutages(t *testing.T) {
	testcluster.Virtual(t, func(w *World) {
		p, _ := startOnDisks(w, 5)
		crashed := time.Now()
		p[1].Kill()
		w.Sleep(10 * time.Second)
		p[2].Kill()
		w.Sleep(10 * time.Second)
		p[0].Stop()
		w.Sleep(10 * time.Second)
		p[2].Restart(nil)
		w.Sleep(10 * time.Second)
		p[3].Kill()
		w.Sleep(time.Minute)
		restarted := time.Now()
		p[0].Restart(nil)
		w.Sleep(10 * time.Second)

		got := wantOutages(w, p[0], "p1 crashed", "p2 crashed restarted", "p0 stopped restarted", "p3 crashed")
		wantPeriod(w, got[0], crashed, 110*time.Second)
		wantPeriod(w, got[1], crashed.Add(10*time.Second), 20*time.Second)
		wantPeriod(w, got[2], crashed.Add(20*time.Second), 80*time.Second)
		wantPeriod(w, got[3], crashed.Add(40*time.Second), 70*time.Second)
		if got[0].StartInexact || !got[1].EndInexact || !got[3].StartInexact {
			w.Errorf("recorded %+v, want only the times in the blind spot marked as inexact", got)
		}
		events := w.Events(restarted, func(s testcluster.Seen) bool { return s.About("p1") && s.By == "p0" && s.Event.Type == api.EventFailed })
		if len(events) != 1 || events[0].Event.Member.Since.Sub(got[0].Start).Abs() > time.Millisecond {
			w.Errorf("the events about p1 are %v, want one with the recorded time %v", events, got[0].Start)
		}

		noError(w, p[0].Client().Forget(w.Context(), "p1"))
		w.Sleep(2 * time.Second)
		wantOutages(w, p[0], "p1 crashed forgotten", "p2 crashed restarted", "p0 stopped restarted", "p3 crashed")
	})
}

func TestCutOffAgentBlamesNobodyForThatTime(t *testing.T) {
	testcluster.Virtual(t, func(w *World) {
		p, _ := startOnDisks(w, 5)
		w.Isolate(p[0])
		w.Sleep(40 * time.Second)
		wantOutages(w, p[0], "p0 alone")
		p[1].Stop()
		p[1].Restart(func(s *Spec) { s.Join = []string{p[3].Addr()} })
		p[2].PowerOff()
		w.Sleep(40 * time.Second)
		w.Heal()
		w.AllSee(p[:1], "p3", "alive", 10*time.Second)
		healed := time.Now()
		w.Sleep(30 * time.Second)
		got := wantOutages(w, p[0], "p0 alone back", "p2 overdue")
		wantPeriod(w, got[1], healed, 30*time.Second)
		if !got[1].StartInexact {
			w.Errorf("%+v has an exact start, want it marked", got[1])
		}
	})
}

func TestOneOfTwoHostsIsBlamedOnlyWithEvidence(t *testing.T) {
	testcluster.Virtual(t, func(w *World) {
		p, _ := startOnDisks(w, 2)
		w.Isolate(p[0])
		w.Sleep(40 * time.Second)
		w.Heal()
		w.Whole(p, time.Minute)
		w.Sleep(20 * time.Second)
		wantOutages(w, p[0], "p0 alone back")
		p[1].PowerOff()
		w.Sleep(40 * time.Second)
		p[1].Restart(nil)
		w.Whole(p, time.Minute)
		w.Sleep(20 * time.Second)
		wantOutages(w, p[0], "p0 alone back", "p0 alone back", "p1 overdue restarted")
	})
}

func TestHostThatMissesARestartOfAllAgentsHasAnOutage(t *testing.T) {
	testcluster.Virtual(t, func(w *World) {
		p, _ := startOnDisks(w, 3)
		for _, n := range p {
			n.PowerOff()
		}
		w.Sleep(time.Minute)
		p[0].Restart(nil)
		w.Sleep(time.Minute)
		wantOutages(w, p[0], "p0 down restarted", "p0 alone")
		p[1].Restart(nil)
		w.Sleep(time.Minute)
		wantOutages(w, p[0], "p0 down restarted", "p0 alone back", "p2 unknown")
		p[2].Restart(nil)
		w.Sleep(10 * time.Second)
		wantOutages(w, p[0], "p0 down restarted", "p0 alone back", "p2 unknown restarted")
	})
}

func TestDamagedHistoryCostsOnlyTheHistory(t *testing.T) {
	testcluster.Virtual(t, func(w *World) {
		p, disks := startOnDisks(w, 3)
		p[0].Stop()
		spoilHistory(w, disks[0], func(b []byte) []byte { return b[:len(b)/2] })
		p[0].Restart(nil)
		w.Whole(p, 5*time.Second)
		w.Sleep(10 * time.Second)
		p[1].Kill()
		w.Sleep(10 * time.Second)
		p[0].Kill()
		p[0].Restart(nil)
		w.Sleep(10 * time.Second)
		wantOutages(w, p[0], "p1 crashed", "p0 down restarted")
	})
}
