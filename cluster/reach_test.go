package cluster_test

import (
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/testkit/memnet"
	"github.com/peerhq/peer/internal/testkit/slow"
)

// Reach tests each protocol and direction separately, and reports exactly which paths work.
func TestReachReportsWhichNetworkPathsWork(t *testing.T) {
	type link = memnet.Link
	for _, tt := range []struct {
		name     string
		to, from link
		clock    time.Duration // offset of the other member's clock
		want     string        // in the format of formatReach
	}{
		{name: "all open", want: "tcp to from, udp to from, long"},
		{name: "no stream gets there", to: link{BlockNew: true}, want: "tcp from, udp to from, long; no answer: the host is down, or a firewall drops TCP to this port"},
		{name: "no stream comes back", from: link{BlockNew: true}, want: "tcp to, udp to from, long"},
		{name: "no datagram gets there", to: link{BlockUDP: true}, want: "tcp to from, udp from"},
		{name: "no datagram comes back", from: link{BlockUDP: true}, want: "tcp to from, udp to"},
		{name: "no datagrams", to: link{BlockUDP: true}, from: link{BlockUDP: true}, want: "tcp to from"},
		{name: "only short datagrams get there", to: link{MTU: 1300}, want: "tcp to from, udp to from"},
		{name: "a tenth of the packets is lost", to: link{Loss: 0.1}, from: link{Loss: 0.1}, want: "tcp to from, udp to from, long"},
		{name: "a clock is behind", clock: -time.Minute, want: "tcp to from, udp to from, long; ahead -1m0s"},
	} {
		for _, key := range []string{"", "with a key"} {
			t.Run(tt.name+key, func(t *testing.T) {
				if tt.to.Loss > 0 {
					slow.Search(t)
				}
				inWorld(t, func(t *testing.T, w *world) {
					edit := func(c *cluster.Config) {
						c.Report = func() []byte { return []byte(`{"of":"` + c.Name + `"}`) }
						if key != "" {
							c.Keys = [][]byte{make([]byte, 32)}
						}
					}
					a := w.start("a", 0, edit)
					b := w.start("b", 1, edit, seeds(0), func(c *cluster.Config) {
						c.Now = func() time.Time { return time.Now().Add(tt.clock) }
					})
					w.within(10*time.Second, "member \"a\" sees member \"b\"", func() bool { return stateOf(a, "b") == "alive" })
					w.net.SetLink(a.host, b.host, tt.to)
					w.net.SetLink(b.host, a.host, tt.from)
					began := time.Now()
					r := a.Reach(t.Context(), a.View().Lookup("b"))[0]
					if got := formatReach(r); got != tt.want {
						t.Errorf("Reach() after %v = %q, want %q", time.Since(began), got, tt.want)
					}
					if tt.want == "tcp to from, udp to from, long" && time.Since(began) > 3*time.Second {
						t.Errorf("Reach took %v, want at most 3s", time.Since(began))
					}
					wrongReport := r.FromTCP && string(r.Report) != `{"of":"b"}`
					if wrongReport || (key != "") != (r.Key != "") {
						t.Errorf("Reach() has Report = %s and Key = %q, want member b's report, and a key only if one is configured", r.Report, r.Key)
					}
				})
			})
		}
	}
}

// The first connection attempts are lost. Reach opens a new connection without waiting for them,
// and finishes soon after the network recovers.
func TestReachabilityCheckRedialsAfterLostPackets(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ps := w.group(2)
		settle()
		w.net.SetLink(ps[0].host, ps[1].host, memnet.Link{BlockNew: true})
		time.AfterFunc(1200*time.Millisecond, w.net.Heal)
		began := time.Now()
		r := ps[0].Reach(t.Context(), ps[0].View().Lookup("p01"))[0]
		took := time.Since(began)
		if got := formatReach(r); got != "tcp to from, udp to from, long" || took > 1600*time.Millisecond {
			t.Errorf("Reach() after %v = %q, want all network paths within 1.6s", took, got)
		}
	})
}

func formatReach(r cluster.Reach) string {
	var out []string
	add := func(what string, to, from bool) {
		if to {
			what += " to"
		}
		if from {
			what += " from"
		}
		if to || from {
			out = append(out, what)
		}
	}
	add("tcp", r.ToTCP, r.FromTCP)
	add("udp", r.ToUDP, r.FromUDP)
	if r.Long {
		out = append(out, "long")
	}
	s := strings.Join(out, ", ")
	if r.Err != nil {
		s += "; " + r.Err.Error()
	}
	if r.Ahead.Abs() > time.Second {
		s += "; ahead " + r.Ahead.Round(time.Second).String()
	}
	return s
}
