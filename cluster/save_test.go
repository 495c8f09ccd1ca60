package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/testkit/memfs"
	"github.com/peerhq/peer/internal/testkit/slow"
)

// dataDirWarning returns p's warning about its data directory.
func dataDirWarning(p *peer) string {
	ws := p.Stats().Warnings
	i := slices.IndexFunc(ws, func(w cluster.Warning) bool { return w.Code == "data_dir" })
	if i < 0 {
		return ""
	}
	return ws[i].Text + ": " + ws[i].Fix
}

func inDir(fs cluster.FS) func(*cluster.Config) {
	return func(c *cluster.Config) {
		c.DataDir = "/data"
		c.FS = fs
	}
}

// Hosts cloned from a running member's disk join as separate members, even if their clocks are
// behind.
func TestClonedDataDirsJoinAsSeparateMembers(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		disk := new(memfs.FS)
		ps := []*peer{w.start("a", 0, inDir(disk))}
		time.Sleep(time.Second)
		image, err := disk.ReadFile("/data/members.json")
		if err != nil {
			t.Fatal(err)
		}
		for i, name := range []string{"b", "c", "d"} {
			disk := new(memfs.FS)
			if err := errors.Join(disk.MkdirAll("/data"), disk.WriteFile("/data/members.json", image)); err != nil {
				t.Fatal(err)
			}
			ps = append(ps, w.start(name, i+1, inDir(disk), seeds(0), func(c *cluster.Config) {
				c.Now = func() time.Time { return time.Now().Add(-time.Hour) }
			}))
		}
		whole := func() bool { return all(ps, func(p *peer) bool { return p.View().Count(cluster.Alive) == 4 }) }
		w.within(5*time.Second, "all members see each other", whole)
		time.Sleep(time.Minute)
		if !whole() {
			t.Error("a minute later, some members no longer see all 4 alive")
		}
	})
}

// All hosts crash and restart without seeds, each at another's address, and the cluster re-forms.
// Each row lists the new addresses.
func TestClusterRecoversAfterHostsSwapAddresses(t *testing.T) {
	for _, addrs := range [][]int{{1, 0}, {1, 2, 0}, {1, 0, 3, 2}, {2, 3, 0, 1}, {1, 2, 3, 4, 0}} {
		for _, pause := range []time.Duration{0, 5 * time.Second} {
			t.Run(fmt.Sprint(addrs, " starting ", pause, " apart"), func(t *testing.T) {
				inWorld(t, func(t *testing.T, w *world) {
					disks := make([]memfs.FS, len(addrs))
					ps := make([]*peer, len(addrs))
					for i := range ps {
						ps[i] = w.start(fmt.Sprint("p", i), i, inDir(&disks[i]), seeds(0))
					}
					w.awaitConverged(5*time.Second, ps...)
					time.Sleep(time.Second)
					crash(ps...)
					for i, addr := range addrs {
						time.Sleep(pause)
						ps[i] = w.start(fmt.Sprint("p", i), addr, inDir(&disks[i]))
					}
					w.awaitConverged(5*time.Second, ps...)
					time.Sleep(time.Second)
					for _, p := range ps {
						if unseen := p.Stats().Unseen; len(unseen) > 0 || len(p.View().Members) != len(ps) {
							t.Errorf("%s has %d members and Unseen = %v, want %d and none", p.cfg.Name, len(p.View().Members), unseen, len(ps))
						}
					}
				})
			})
		}
	}
}

// A host restarts at the address of the only member that it remembers. Its old address now belongs
// to another cluster, which even uses that member's name. The clusters must not merge.
func TestForeignClusterAtOldAddressIsNotJoined(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		disk := new(memfs.FS)
		a := w.start("a", 0, inDir(disk))
		b := w.start("b", 1, seeds(0))
		w.awaitConverged(5*time.Second, a, b)
		time.Sleep(time.Second)
		crash(a, b)
		others := []*peer{w.start("b", 0), w.start("x", 2, seeds(0))}
		w.awaitConverged(5*time.Second, others...)
		a = w.start("a", 1, inDir(disk))
		time.Sleep(time.Minute)
		if own, other := len(a.View().Members), len(others[0].View().Members); own != 1 || other != 2 {
			t.Errorf("the restarted member sees %d members, want 1; the foreign cluster has %d, want 2", own, other)
		}
	})
}

// A departure is saved within 100 ms, so a peer that is killed after that does not try to reconnect
// to the member that left.
func TestDepartureIsSavedWithin100ms(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		disk := new(memfs.FS)
		a := w.start("a", 0, inDir(disk))
		b := w.start("b", 1, seeds(0))
		w.within(5*time.Second, "the members see each other", func() bool { return a.View().Count(cluster.Alive) == 2 })
		time.Sleep(time.Minute)
		go b.Leave(context.Background())
		for a.View().Count(cluster.Left) == 0 {
			time.Sleep(time.Millisecond)
		}
		time.Sleep(100 * time.Millisecond)
		if data, err := disk.ReadFile("/data/members.json"); err != nil || !strings.Contains(string(data), `"state":"left"`) {
			t.Errorf("members.json = %s, %v, want member \"b\" saved with the state \"left\"", data, err)
		}
	})
}

// slowFS delays each write.
type slowFS struct {
	*memfs.FS
	takes atomic.Int64
}

func (s *slowFS) WriteFile(name string, data []byte) error {
	time.Sleep(time.Duration(s.takes.Load()))
	return s.FS.WriteFile(name, data)
}

// After one very slow write, later changes are still saved.
func TestSavesContinueAfterASlowWrite(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		disk := &slowFS{FS: new(memfs.FS)}
		a := w.start("a", 0, inDir(disk))
		b := w.start("b", 1, seeds(0))
		w.within(5*time.Second, "the members see each other", func() bool { return a.View().Count(cluster.Alive) == 2 })
		time.Sleep(time.Minute)
		disk.takes.Store(int64(time.Minute))
		go b.Leave(context.Background())
		time.Sleep(time.Second)
		disk.takes.Store(0)
		time.Sleep(time.Minute)
		w.start("b", 2, seeds(0))
		w.within(time.Minute, "the new address is written", func() bool {
			data, err := disk.ReadFile("/data/members.json")
			return err == nil && strings.Contains(string(data), ip(2))
		})
	})
}

func TestHangingDiskIsReportedAndDoesNotBlockClose(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		disk := &slowFS{FS: new(memfs.FS)}
		a := w.start("a", 0, inDir(disk))
		time.Sleep(time.Second)
		disk.takes.Store(int64(time.Minute))
		w.start("b", 1, seeds(0))
		w.within(15*time.Second, "member \"a\" warns about the disk", func() bool { return strings.Contains(dataDirWarning(a), "does not answer") })
		began := time.Now()
		a.Close()
		if took := time.Since(began); took > 2*time.Second {
			t.Errorf("Close took %v with a hanging disk, want at most 2s", took)
		}
		time.Sleep(2 * time.Minute) // let the blocked writes finish
	})
}

// Tags are not stored, so changing them causes no write. A member's new address does.
func TestOnlyPersistedFieldsTriggerASave(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		const file = "/data/members.json"
		disk := new(memfs.FS)
		a := w.start("a", 0, inDir(disk))
		b := w.start("b", 1, seeds(0))
		w.within(5*time.Second, "the members see each other", func() bool { return a.View().Count(cluster.Alive) == 2 })
		time.Sleep(5 * time.Second)
		disk.Spoil(file, func([]byte) []byte { return nil })
		if err := b.SetTags(map[string]string{"k": "v"}); err != nil {
			t.Fatal(err)
		}
		w.within(5*time.Second, "member \"a\" sees the tag", func() bool { return a.View().Lookup("b")[0].Tags["k"] == "v" })
		time.Sleep(5 * time.Second)
		if data, err := disk.ReadFile(file); err != nil || len(data) > 0 {
			t.Errorf("members.json after a tag change = %s, %v, want no write", data, err)
		}
		b.host.Crash()
		b.Close()
		w.start("b", 2, seeds(0))
		w.within(5*time.Second, "the new address is written", func() bool {
			data, err := disk.ReadFile(file)
			return err == nil && strings.Contains(string(data), ip(2))
		})
	})
}

// The warning about a full disk clears once there is space, even if no member changes or the disk
// was already full at startup.
func TestFullDiskWarningClearsAfterRecovery(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		disks := []*memfs.FS{new(memfs.FS), new(memfs.FS)}
		a := w.start("a", 0, inDir(disks[0]))
		time.Sleep(10 * time.Second)
		for _, d := range disks {
			d.Fail(syscall.ENOSPC)
		}
		ps := []*peer{a, w.start("b", 1, inDir(disks[1]), seeds(0))}
		for _, p := range ps {
			w.within(5*time.Second, "the failed write causes a warning", func() bool { return dataDirWarning(p) != "" })
			ws := slices.DeleteFunc(p.Stats().Warnings, func(w cluster.Warning) bool { return w.Code != "data_dir" })
			if len(ws) != 1 || !strings.Contains(ws[0].Fix, "free space") {
				t.Errorf("%s warns of %+v, want one warning that names the fix", p.Self().Name, ws)
			}
		}
		for _, d := range disks {
			d.Fail(nil)
		}
		for _, p := range ps {
			w.within(time.Minute, "the warning clears", func() bool { return dataDirWarning(p) == "" })
		}
	})
}

// A cluster that was idle for longer than ForgetAfter loses power, and every host boots with a
// wrong clock. Downtime does not count as absence, so the cluster re-forms without seeds.
func TestIdleClusterRecoversDespiteWrongClocks(t *testing.T) {
	for _, clock := range []time.Duration{30 * 24 * time.Hour, -30 * 365 * 24 * time.Hour} {
		inWorld(t, func(t *testing.T, w *world) {
			disks := []*memfs.FS{new(memfs.FS), new(memfs.FS), new(memfs.FS)}
			var ps []*peer
			forget := func(c *cluster.Config) { c.ForgetAfter = time.Minute }
			for i, name := range []string{"a", "b", "c"} {
				ps = append(ps, w.start(name, i, inDir(disks[i]), seeds(0), forget))
			}
			w.within(10*time.Second, "all members see each other", func() bool { return all(ps, func(p *peer) bool { return p.View().Count(cluster.Alive) == 3 }) })
			time.Sleep(5 * time.Minute)
			for _, p := range ps {
				p.host.PowerOff()
			}
			for _, p := range ps {
				p.Close()
			}
			time.Sleep(5 * time.Minute)
			for i, name := range []string{"a", "b", "c"} {
				ps[i] = w.start(name, i, inDir(disks[i]), forget, func(c *cluster.Config) {
					c.Now = func() time.Time { return time.Now().Add(clock) }
				})
			}
			w.within(time.Second, "the cluster converges again", func() bool { return all(ps, func(p *peer) bool { return p.View().Count(cluster.Alive) == 3 }) })
		})
	}
}

// An absent member is forgotten after this peer has run for ForgetAfter without seeing it. The time
// adds up across restarts, and downtime does not count.
func TestOwnDowntimeDoesNotCountTowardForgettingAMember(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		disk := new(memfs.FS)
		knows := func() bool {
			data, err := disk.ReadFile("/data/members.json")
			return err == nil && strings.Contains(string(data), `"name":"b"`)
		}
		forget := func(c *cluster.Config) { c.ForgetAfter = 5 * time.Minute }
		a := w.start("a", 0, inDir(disk), forget)
		b := w.start("b", 1, seeds(0), forget)
		w.within(10*time.Second, "member \"b\" is known", knows)
		b.host.PowerOff()
		b.Close()
		for range 2 {
			time.Sleep(2 * time.Minute) // ForgetAfter is five minutes
			a.Close()
			time.Sleep(time.Hour)
			a = w.start("a", 0, inDir(disk), forget)
			if !knows() {
				t.Fatal("member \"b\" was forgotten early, want this peer's downtime not to count")
			}
		}
		time.Sleep(2 * time.Minute)
		a.Close()
		if knows() {
			t.Error("member \"b\" is still known after this peer ran for six minutes without it, want b forgotten")
		}
	})
}

// Forgetting a peer that is known only from an earlier run takes effect on every member, including
// one that was down at the time. It also wakes callers of Changed.
func TestForgetRemovesPeerOfEarlierRunFromAllMembers(t *testing.T) {
	slow.Simulation(t)
	inWorld(t, func(t *testing.T, w *world) {
		var disks []*memfs.FS
		var ps []*peer
		for i, name := range []string{"a", "b", "late", "gone"} {
			disks = append(disks, new(memfs.FS))
			ps = append(ps, w.start(name, i, inDir(disks[i]), seeds(0)))
		}
		w.within(10*time.Second, "all members see each other", func() bool { return all(ps, func(p *peer) bool { return p.View().Count(cluster.Alive) == 4 }) })
		for _, p := range ps {
			p.Close()
		}
		time.Sleep(time.Second) // their last packets must not reach the next processes
		unseen := func(p *peer) (names string) {
			for _, u := range p.Stats().Unseen {
				names += u.Name + " "
			}
			return names
		}
		a := w.start("a", 0, inDir(disks[0]))
		b := w.start("b", 1, inDir(disks[1]))
		w.within(10*time.Second, "the two members have found each other", func() bool { return unseen(a) == "gone late " && unseen(b) == "gone late " })
		before := map[*peer]uint64{a: a.View().Index, b: b.View().Index}
		if err := a.Forget("gone"); err != nil {
			t.Fatal(err)
		}
		if s := unseen(a); s != "late " {
			t.Errorf("Unseen after Forget = %s, want only the member \"late\"", s)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		for p, index := range before {
			if err := p.Changed(ctx, index); err != nil || unseen(p) != "late " {
				t.Errorf("%s: Changed() = %v, Unseen = %s, want nil and only the member \"late\"", p.Self().Name, err, unseen(p))
			}
			w.within(time.Second, "a Forgot event is emitted", func() bool {
				es := p.events()
				last := es[len(es)-1]
				return last.Type == cluster.Forgot && last.Member.Name == "gone" && last.Member.State == ""
			})
		}
		time.Sleep(2 * time.Hour)
		late := w.start("late", 2, inDir(disks[2]))
		w.within(2*time.Second, "the late member forgets the name too", func() bool { return late.View().Count(cluster.Alive) == 3 && unseen(late) == "" })
	})
}
