package cluster_test

import (
	"context"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/testkit/memnet"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// mismatchCases are peers whose key or label keeps them from joining, with the expected messages.
var mismatchCases = []struct {
	name           string
	theirs, joiner func(*cluster.Config)
	want           []string
	warning        string // expected in the seed's log
}{
	{
		"another key", keyed(testKey), keyed(otherKey),
		[]string{"uses another gossip key", "fingerprint " + cluster.Fingerprint(otherKey), "Config.KeyFile"},
		"sent without this cluster's key",
	},
	{
		"no key", keyed(testKey), keyed(),
		[]string{"is encrypted and this peer has no key", "Config.KeyFile"},
		"sent without this cluster's key",
	},
	{
		"a key and they have none", keyed(), keyed(testKey),
		[]string{"is not encrypted and this peer has a key", "Config.KeyFile"},
		"it is encrypted and this peer has no key",
	},
	{
		"another label", keyed(), labelOf("other"),
		[]string{`has a label other than "other"`, "Config.Label"},
		"it belongs to a cluster with another label",
	},
	{
		"another label under a key", keyed(testKey), both(keyed(testKey), labelOf("other")),
		[]string{`has a label other than "other"`, "Config.Label"},
		"it belongs to a cluster with another label",
	},
	{
		"another label and another key", keyed(testKey), both(keyed(otherKey), labelOf("other")),
		[]string{`has a label other than "other"`, "Config.Label"},
		"it belongs to a cluster with another label",
	},
}

func labelOf(s string) func(*cluster.Config) { return func(c *cluster.Config) { c.Label = s } }

func both(fs ...func(*cluster.Config)) func(*cluster.Config) {
	return func(c *cluster.Config) {
		for _, f := range fs {
			f(c)
		}
	}
}

func check(t *testing.T, err error, want []string) {
	t.Helper()
	if err == nil {
		t.Fatal("joining or validating the config returned no error, want one")
	}
	for _, s := range want {
		if !strings.Contains(err.Error(), s) {
			t.Errorf("error = %q, want it to contain %q", err, s)
		}
	}
}

func TestJoinExplainsKeyOrLabelMismatch(t *testing.T) {
	slow.Simulation(t)
	for _, tt := range mismatchCases {
		t.Run(tt.name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				var seedLog, log logBuffer
				seed := w.start("p00", 0, tt.theirs, logTo(&seedLog))
				ps := []*peer{seed, w.start("p01", 1, seeds(0), tt.theirs)}
				settle()
				before := views(ps)
				p := w.start("misfit", 9, seeds(0), tt.joiner, logTo(&log))
				time.Sleep(time.Second)
				check(t, p.Stats().Seeds[0].Err, tt.want)
				check(t, p.Join(t.Context(), []string{ip(1)})[0].Err, tt.want)
				if p.Stats().Joined {
					t.Error("Joined = true despite the mismatch, want false")
				}
				time.Sleep(10 * time.Minute)
				check(t, p.Stats().Seeds[0].Err, tt.want)
				for i, o := range ps {
					if got := members(o); got != before[i] {
						t.Errorf("%s sees %s, want the unchanged view %s", o.cfg.Name, got, before[i])
					}
				}
				// By now the join has been attempted about 300 times.
				if got := seedLog.with(tt.warning); len(got) < 1 || len(got) > 12 {
					t.Errorf("%d warnings in ten minutes, want one a minute at most:\n%s", len(got), strings.Join(got, "\n"))
				}
				if got := log.with("seed refuses this member"); len(got) != 1 {
					t.Errorf("the joining member logged the rejected join %d times, want once:\n%s", len(got), strings.Join(got, "\n"))
				}
			})
		})
	}
}

func TestJoinExplainsMismatchOnLoopback(t *testing.T) {
	for _, tt := range mismatchCases {
		t.Run(tt.name, func(t *testing.T) {
			cs := onLoopback(t, 2, tt.theirs)
			p := oneOnLoopback(t, "misfit", nil, tt.joiner)
			for range 20 { // repeat, because an early close only sometimes loses the response
				out := p.Join(t.Context(), []string{cs[0].Self().Addr.String()})
				check(t, out[0].Err, tt.want)
			}
			if n := len(cs[0].View().Members); n != 2 {
				t.Errorf("the cluster has %d members after the rejected joins, want the original 2", n)
			}
		})
	}
}

// The error for an unreachable seed names the likely cause.
func TestUnreachableSeedErrorNamesTheCause(t *testing.T) {
	for _, tt := range []struct {
		name  string
		fault func(w *world, h *memnet.Host)
		want  string
	}{
		{"nobody listens", func(*world, *memnet.Host) {}, "connection refused: no agent listens there, or a firewall refuses"},
		{"powered off", func(_ *world, h *memnet.Host) { h.PowerOff() }, "no answer: the host is down, or a firewall drops TCP"},
		{"cut off", func(w *world, h *memnet.Host) { w.net.Isolate(h) }, "no answer: the host is down, or a firewall drops TCP"},
		{"stopped", func(w *world, h *memnet.Host) {
			l, _ := h.Listen(netip.AddrPortFrom(h.Addr(), 7946))
			context.AfterFunc(w.t.Context(), func() { l.Close() })
			h.Pause()
		}, "the process there is stopped or stuck"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				tt.fault(w, w.net.Host(ip(5)))
				p := w.start("p1", 1)
				check(t, p.Join(t.Context(), []string{ip(5)})[0].Err, []string{tt.want, "join " + ip(5) + ":7946"})
				synctest.Wait()
			})
		})
	}
	t.Run("no port of that name", func(t *testing.T) {
		addr := "127.0.0.1:" + testenv.FreePort()
		p := oneOnLoopback(t, "p1", nil, keyed())
		check(t, p.Join(t.Context(), []string{addr})[0].Err, []string{"connection refused"})
	})
}

// When a peer on loopback tries to join a remote seed, the error says that it listens only locally.
// It does not suggest Advertise, which would not help.
func TestLoopbackPeerExplainsFailedRemoteJoin(t *testing.T) {
	for _, tt := range []struct {
		name string
		keys func(*cluster.Config)
		want string
	}{
		{"without a key", keyed(), "Config.KeyFile"},
		{"with a key", keyed(testKey), "Config.Bind"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			err := oneOnLoopback(t, "p1", nil, tt.keys).Join(t.Context(), []string{"192.0.2.1"})[0].Err
			check(t, err, []string{tt.want, "only local connections"})
			if strings.Contains(err.Error(), "Config.Advertise") {
				t.Errorf("Join() = %q, want no mention of Config.Advertise", err)
			}
		})
	}
}
