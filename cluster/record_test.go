package cluster_test

import (
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/testkit/memnet"
	"github.com/peerhq/peer/internal/testkit/slow"
)

// tagsOf returns n tags. Each value starts with mark and is size bytes long.
func tagsOf(n, size int, mark string) map[string]string {
	tags := map[string]string{}
	for i := range n {
		tags[fmt.Sprintf("tag-%02d", i)] = mark + strings.Repeat("x", size-len(mark))
	}
	return tags
}

func servicesOf(n int, mark string) []cluster.Service {
	var out []cluster.Service
	for i := range n {
		out = append(out, cluster.Service{
			Name: fmt.Sprintf("service-%02d", i), Port: uint16(8000 + i), Tags: []string{"http", "v2"}, Weight: 3,
			Meta: map[string]string{"path": "/" + mark, "owner": strings.Repeat("y", 200)},
		})
	}
	return out
}

// seen reports whether all of ps show name with these tags and services.
func seen(ps []*peer, name string, tags map[string]string, services []cluster.Service) bool {
	return all(ps, func(p *peer) bool {
		ms := p.View().Lookup(name)
		return len(ms) == 1 && maps.Equal(ms[0].Tags, tags) && reflect.DeepEqual(ms[0].Services, services)
	})
}

// Small records are broadcast and large ones are fetched. Both reach every member within a second.
func TestRecordsReachAllMembersWithinASecond(t *testing.T) {
	slow.Simulation(t)
	for _, tt := range []struct {
		name     string
		tags     func(mark string) map[string]string
		services func(mark string) []cluster.Service
	}{
		{"100 bytes", func(m string) map[string]string { return tagsOf(3, 20, m) }, func(string) []cluster.Service { return nil }},
		{"900 bytes", func(m string) map[string]string { return tagsOf(12, 60, m) }, func(string) []cluster.Service { return nil }},
		{"2 KiB", func(m string) map[string]string { return tagsOf(10, 200, m) }, func(string) []cluster.Service { return nil }},
		{"8 KiB", func(m string) map[string]string { return tagsOf(40, 100, m) }, func(m string) []cluster.Service { return servicesOf(13, m) }},
		{"36 KiB, all that may be", func(m string) map[string]string { return tagsOf(64, 256, m) }, func(m string) []cluster.Service { return servicesOf(64, m) }},
	} {
		t.Run(tt.name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				ps := w.group(10)
				settle()
				var worst time.Duration
				for i := range 10 {
					p := ps[i]
					mark := fmt.Sprintf("m%d-", i)
					tags := tt.tags(mark)
					services := tt.services(mark)
					start := time.Now()
					if err := p.SetTags(tags); err != nil {
						t.Fatal(err)
					}
					if err := p.SetServices(services); err != nil {
						t.Fatal(err)
					}
					w.within(time.Second, "every member sees the change", func() bool { return seen(ps, p.cfg.Name, tags, services) })
					worst = max(worst, time.Since(start))
				}
				t.Logf("seen by ten after %v at the worst", worst)
				if worst > time.Second {
					t.Errorf("the slowest change took %v to spread, want less than a second", worst)
				}
				// A newcomer receives every record in its first table exchange.
				late := w.start("late", 20, seeds(0))
				took := w.within(time.Second, "a new member has every record", func() bool {
					for i, p := range ps {
						mark := fmt.Sprintf("m%d-", i)
						if !seen([]*peer{late}, p.cfg.Name, tt.tags(mark), tt.services(mark)) {
							return false
						}
					}
					return true
				})
				t.Logf("a newcomer knows all after %v", took)
			})
		})
	}
}

// An idle peer ticks less often, but still fetches a large record promptly.
func TestIdlePeerFetchesLargeRecordPromptly(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ps := w.group(4)
		for i := range 10 {
			time.Sleep(30*time.Second + time.Duration(i)*90*time.Millisecond)
			tags := tagsOf(10, 200, fmt.Sprint(i))
			if err := ps[0].SetTags(tags); err != nil {
				t.Fatal(err)
			}
			w.within(400*time.Millisecond, "all members see the tags", func() bool { return seen(ps, "p00", tags, nil) })
		}
	})
}

// After a burst of changes, every member ends up with the last one, even if messages are reordered.
func TestLatestRecordWins(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ps := w.group(10)
		settle()
		w.net.SetDefault(memnet.Link{Latency: time.Millisecond, Jitter: 5 * time.Millisecond, Loss: lossInSearch(0.1)})
		var last map[string]string
		for i := range 100 {
			last = tagsOf(1+i%15, 20+i, fmt.Sprintf("%d-", i))
			if err := ps[3].SetTags(last); err != nil {
				t.Fatal(err)
			}
			time.Sleep(20 * time.Millisecond)
		}
		took := w.within(5*time.Second, "every member has the latest tags", func() bool { return seen(ps, "p03", last, nil) })
		t.Logf("after %v", took)
	})
}

func TestRecordsAreRepairedAfterAPartition(t *testing.T) {
	slow.Simulation(t)
	for _, size := range []int{20, 250} {
		t.Run(fmt.Sprintf("%d tags of %d bytes", 40, size), func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				ps := w.group(6)
				settle()
				var a, b []*memnet.Host
				for i, p := range ps {
					if i < 3 {
						a = append(a, p.host)
					} else {
						b = append(b, p.host)
					}
				}
				w.net.Cut(a, b)
				time.Sleep(20 * time.Second)
				want := map[int]map[string]string{}
				for i, p := range ps {
					want[i] = tagsOf(40, size, fmt.Sprintf("new%d-", i))
					if err := p.SetTags(want[i]); err != nil {
						t.Fatal(err)
					}
				}
				time.Sleep(2 * time.Minute) // wait until the changes are no longer gossiped
				for i := range ps {
					if seen(ps, ps[i].cfg.Name, want[i], nil) {
						t.Fatal("setup: a change crossed the partition")
					}
				}
				w.net.Heal()
				took := w.within(4*time.Second, "both halves have all changes", func() bool {
					for i := range ps {
						if !seen(ps, ps[i].cfg.Name, want[i], nil) {
							return false
						}
					}
					return true
				})
				t.Logf("repaired %v after the network was back", took)
			})
		})
	}
}

// A large record spreads without being sent in full as datagrams.
func TestLargeRecordsAreFetchedOverStreams(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ps := w.group(3)
		settle()
		big := tagsOf(64, 256, "big-")
		var before uint64
		for _, p := range ps {
			before += p.host.Counters().PacketBytes
		}
		if err := ps[1].SetTags(big); err != nil {
			t.Fatal(err)
		}
		took := w.within(time.Second, "every member has the large record", func() bool { return seen(ps, "p01", big, nil) })
		var after uint64
		for _, p := range ps {
			after += p.host.Counters().PacketBytes
		}
		t.Logf("16 KiB in %v, with %d bytes of datagrams", took, after-before)
		if after-before > 8<<10 {
			t.Errorf("spreading a large record took %d bytes of UDP traffic, want at most 8 KiB", after-before)
		}
	})
}

func TestOversizedOrInvalidRecordIsRejected(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		p := w.start("p1", 1, func(c *cluster.Config) { c.Tags = map[string]string{"zone": "a"} })
		huge := make([]cluster.Service, 64)
		for i := range huge {
			huge[i] = cluster.Service{Name: fmt.Sprintf("s%d", i), Meta: tagsOf(8, 200, "")}
		}
		for _, tt := range []struct {
			what string
			do   func() error
			want string
		}{
			{"too many tags", func() error { return p.SetTags(tagsOf(65, 10, "")) }, "the limit is 64: remove 1"},
			{"a long tag", func() error { return p.SetTags(tagsOf(1, 257, "")) }, "shorten it to 256"},
			{"a tag with a control character", func() error { return p.SetTags(map[string]string{"a": "\x1b"}) }, "cannot be printed"},
			{"more than 64 KiB", func() error { return p.SetServices(huge) }, "the limit is 65536"},
		} {
			if err := tt.do(); err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("%s: error = %v, want it to contain %q", tt.what, err, tt.want)
			}
			if m := p.Self(); m.Tags["zone"] != "a" || len(m.Tags) != 1 || len(m.Services) != 0 {
				t.Errorf("%s: the rejected change took effect; tags = %v", tt.what, m.Tags)
			}
		}
		bad := p.cfg
		bad.Network = w.net.Host(ip(9))
		bad.Bind = netip.AddrPortFrom(w.net.Host(ip(9)).Addr(), 7946).String()
		bad.Services = huge
		if c, err := cluster.Start(bad); err == nil || !strings.Contains(err.Error(), "announce fewer") {
			t.Errorf("Start with oversized services = %v, want an error that says to announce fewer", err)
			if c != nil {
				c.Close()
			}
		}
	})
}

// Even with the maximum number of services, the record has enough space to drain the host and mark
// every service as critical.
func TestMemberCanDrainEvenIfItsRecordIsAtSizeLimit(t *testing.T) {
	slow.Simulation(t)
	inWorld(t, func(t *testing.T, w *world) {
		var all []cluster.Service
		for {
			s := cluster.Service{Name: fmt.Sprintf("service-%d", len(all)), Port: 80, Tags: []string{"production", "v1.2.3"}}
			if cluster.ValidateRecord(nil, append(all, s)) != nil {
				break
			}
			all = append(all, s)
		}
		t.Logf("%d services fit", len(all))
		ps := w.group(2)
		settle()
		sent := 0
		for range 32 {
			if _, err := ps[0].Call("deploy", strings.Repeat("x", 512), nil); err == nil {
				sent++
			}
		}
		reason := strings.Repeat("<", 200)
		for i := range all {
			all[i].Health = "critical"
			all[i].Draining = true
			all[i].DrainReason = reason
		}
		if err := ps[0].SetServices(all); err != nil {
			t.Fatal(err)
		}
		if err := ps[0].SetDraining(true, reason); err != nil {
			t.Fatal(err)
		}
		if _, err := ps[0].Call("deploy", strings.Repeat("x", 512), nil); err == nil {
			t.Error("Call succeeded with a full record, want an error")
		}
		settle()
		self := ps[0].Self()
		seen := ps[1].View().Lookup(self.Name)[0]
		if sent != 32 || len(seen.Services) != len(all) || !seen.Services[0].Draining || !seen.Draining || seen.DrainReason != reason || self.Services[0].DrainReason != reason {
			t.Errorf("sent %d events, want 32; the other member sees %d services and Draining = %v, want %d services and Draining = true, with the drain reasons intact", sent, len(seen.Services), seen.Draining, len(all))
		}
	})
}
