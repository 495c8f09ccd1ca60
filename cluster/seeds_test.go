package cluster_test

import (
	"bytes"
	"context"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/testkit/slow"
)

// fakeResolver resolves names from a map and counts the lookups.
type fakeResolver struct {
	mu    sync.Mutex
	addrs map[string][]netip.Addr
	asked atomic.Int64
}

// set makes name resolve to the addresses of the given hosts.
func (n *fakeResolver) set(name string, i ...int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.addrs = map[string][]netip.Addr{}
	for _, i := range i {
		n.addrs[name] = append(n.addrs[name], netip.MustParseAddr(ip(i)))
	}
}

func (n *fakeResolver) LookupNetIP(_ context.Context, _, host string) ([]netip.Addr, error) {
	n.asked.Add(1)
	n.mu.Lock()
	defer n.mu.Unlock()
	if addrs, ok := n.addrs[host]; ok {
		return addrs, nil
	}
	return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
}

func (*fakeResolver) LookupSRV(_ context.Context, _, _, name string) (string, []*net.SRV, error) {
	return "", nil, &net.DNSError{Err: "no such host", Name: name, IsNotFound: true}
}

// logLines is an in-memory log with one line per Write.
type logLines struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *logLines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

// about returns the lines that contain word.
func (l *logLines) about(word string) []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	var out []string
	for line := range strings.Lines(l.b.String()) {
		if strings.Contains(line, word) {
			out = append(out, line)
		}
	}
	return out
}

// A seed name with hundreds of dead DNS records logs one short line, not one per attempt or record.
func TestSeedWithManyDeadAddressesLogsOneLine(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		dns := &fakeResolver{}
		dead := make([]int, 250)
		for i := range dead {
			dead[i] = 300 + i
		}
		dns.set("stale", dead...)
		log := &logLines{}
		p := w.start("a", 0, func(c *cluster.Config) {
			c.Resolver = dns
			c.Seeds = []string{"stale"}
			c.Logger = hclog.New(&hclog.LoggerOptions{Output: log})
		})
		time.Sleep(time.Minute)
		err := p.Stats().Seeds[0].Err
		if err == nil || len(err.Error()) > 200 || strings.Contains(err.Error(), "\n") || !strings.Contains(err.Error(), "64 addresses, none answers; first: join ") {
			t.Errorf("seed error = %v, want one short line that summarizes 64 addresses", err)
		}
		if lines := log.about("seed does not answer"); len(lines) != 1 || len(lines[0]) > 400 {
			t.Errorf("%d log lines about the seed in a minute: %.600q, want one short line", len(lines), lines)
		}
	})
}

// Hundreds of unreachable seeds are logged in one line that names a few of them.
func TestManyDeadSeedsLogOneLine(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		log := &logLines{}
		w.start("a", 0, func(c *cluster.Config) {
			for i := range 250 {
				c.Seeds = append(c.Seeds, ip(300+i))
			}
			c.Logger = hclog.New(&hclog.LoggerOptions{Output: log})
		})
		time.Sleep(time.Minute)
		lines := log.about("answer")
		if len(lines) != 1 || !strings.Contains(lines[0], "count=250") || !strings.Contains(lines[0], ip(300)) || len(lines[0]) > 500 {
			t.Errorf("%d lines about the seeds: %.600q, want one short line with count=250", len(lines), lines)
		}
	})
}

// Hosts may share a seed list, so a peer warns about its own address only if that is the only seed.
func TestOwnAddressCausesWarningOnlyIfItIsTheOnlySeed(t *testing.T) {
	for _, tt := range []struct{ seeds, want string }{{"0 1", ""}, {"0 2", ip(2)}, {"0", ip(0)}} {
		inWorld(t, func(t *testing.T, w *world) {
			w.start("b", 1)
			log := &logLines{}
			w.start("a", 0, func(c *cluster.Config) {
				for s := range strings.FieldsSeq(tt.seeds) {
					i, _ := strconv.Atoi(s)
					c.Seeds = append(c.Seeds, ip(i))
				}
				c.Logger = hclog.New(&hclog.LoggerOptions{Output: log})
			})
			time.Sleep(time.Minute)
			lines := log.about("[WARN]  seed")
			unexpected := tt.want == "" && len(lines) > 0
			loggedOnce := len(lines) == 1 && strings.Contains(lines[0], "seed="+tt.want+" ")
			missing := tt.want != "" && !loggedOnce
			if unexpected || missing {
				t.Errorf("seeds %s: warnings = %q, want one about %q (none if empty)", tt.seeds, lines, tt.want)
			}
		})
	}
}

// The cluster as a whole retries an unreachable seed about ten times a second, regardless of its
// size.
func TestClusterWideSeedRetriesAreLimited(t *testing.T) {
	slow.Simulation(t)
	inWorld(t, func(t *testing.T, w *world) {
		dns := &fakeResolver{}
		w.group(40, func(c *cluster.Config) {
			c.Resolver = dns
			c.Seeds = []string{"down"}
		})
		time.Sleep(10 * time.Second)
		dns.asked.Store(0)
		time.Sleep(20 * time.Second)
		if n := dns.asked.Load(); n < 160 || n > 250 {
			t.Errorf("got %d seed lookups in 20 s, want about 200", n)
		}
	})
}

// The seed loop does not dial a suspect member, because its partners already do.
func TestSuspectSeedIsNotTried(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		dns := &fakeResolver{}
		ps := w.group(5, func(c *cluster.Config) { c.Resolver = dns })
		w.net.Isolate(ps[4].host)
		w.within(3*time.Second, "the isolated member is suspect", func() bool { return ps[0].View().Count(cluster.Suspect) == 1 })
		dns.set("both", 0, 4)
		if err := ps[0].SetSeeds([]string{"both"}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2500 * time.Millisecond)
		n := dns.asked.Load()
		if s := ps[0].Stats().Seeds[0]; n != 2 || s.Err != nil || !s.LastOK.IsZero() {
			t.Errorf("the seed was looked up %d times and has the status %+v, want 2 lookups and no join attempt", n, s)
		}
		w.net.Heal()
		w.within(10*time.Second, "the seed has answered", func() bool { return !ps[0].Stats().Seeds[0].LastOK.IsZero() })
	})
}

// A seed's name is looked up with Config.Resolver on every attempt.
func TestSeedLookupUsesConfigResolver(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		dns := &fakeResolver{}
		dns.set("seed", 9)
		p := w.start("a", 0, func(c *cluster.Config) {
			c.Resolver = dns
			c.Seeds = []string{"seed"}
		})
		time.Sleep(5 * time.Second)
		w.start("b", 1)
		dns.set("seed", 1)
		w.within(20*time.Second, "the seed is found at its new address", func() bool { return p.View().Count(cluster.Alive) == 2 })
		if out := p.Join(t.Context(), []string{"nobody"}); out[0].Err == nil || !strings.Contains(out[0].Err.Error(), "no such host") {
			t.Errorf("Join(unknown name) = %v, want a no such host error", out[0].Err)
		}
	})
}

// All hosts may share one seed list, so a peer silently skips its own address in the list.
func TestOwnAddressInSeedListIsSkipped(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		log := &logLines{}
		p := w.start("a", 0, func(c *cluster.Config) {
			c.Seeds = []string{ip(0), ip(1)}
			c.Logger = hclog.New(&hclog.LoggerOptions{Output: log})
		})
		w.start("b", 1)
		w.within(20*time.Second, "the members see each other", func() bool { return p.View().Count(cluster.Alive) == 2 })
		time.Sleep(time.Minute)
		if got := p.Stats().Seeds; len(got) != 1 || got[0].Err != nil || len(log.about("itself")) > 0 {
			t.Errorf("Seeds = %v, log = %q, want one healthy seed and no mention of this peer itself", got, log.about("itself"))
		}
	})
}

// All hosts may share a single seed. The seed's own host reports an error that it is its own seed,
// but only until another peer joins. Each row lists the addresses that the seed's name resolves to
// on that host.
func TestSelfSeedErrorClearsWhenAPeerJoins(t *testing.T) {
	for _, tt := range []struct {
		addrs  string
		isSelf bool
	}{
		{ip(0), true},
		{"127.0.1.1", true},
		{"127.0.1.1 " + ip(0), true},
		{ip(0) + " " + ip(9), false},
	} {
		inWorld(t, func(t *testing.T, w *world) {
			dns := &fakeResolver{addrs: map[string][]netip.Addr{}}
			for addr := range strings.FieldsSeq(tt.addrs) {
				dns.addrs["a"] = append(dns.addrs["a"], netip.MustParseAddr(addr))
			}
			a := w.start("a", 0, func(c *cluster.Config) {
				c.Resolver = dns
				c.Seeds = []string{"a"}
			})
			time.Sleep(10 * time.Second)
			got := a.Stats().Seeds
			if len(got) != 1 || got[0].Err == nil || strings.Contains(got[0].Err.Error(), "itself") != tt.isSelf {
				t.Errorf("seed addresses %s, no other members: Seeds = %v, want one seed with an error, and error mentions \"itself\" = %v", tt.addrs, got, tt.isSelf)
			}
			b := w.start("b", 1, seeds(0))
			w.within(5*time.Second, "member \"b\" joins member \"a\"", func() bool { return a.Stats().Joined })
			if got := a.Stats().Seeds; (len(got) == 0) != tt.isSelf {
				t.Errorf("seed addresses %s, after another member joined: Seeds = %v, want list empty = %v", tt.addrs, got, tt.isSelf)
			}
			if err := b.Leave(t.Context()); err != nil {
				t.Fatal(err)
			}
			time.Sleep(10 * time.Second)
			if got := a.Stats().Seeds; (len(got) == 0) != tt.isSelf {
				t.Errorf("seed addresses %s, after the other member left: Seeds = %v, want list empty = %v", tt.addrs, got, tt.isSelf)
			}
		})
	}
}
