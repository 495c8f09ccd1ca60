package floor

import (
	"encoding/hex"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/testkit/memnet"
)

// outage is the minimum duration of a pause or a partition.
const outage = 20 * time.Second

func kill(w *world) {
	w.affect(subject)
	w.machines[subject].Crash()
	dies(w)
}

func powerLoss(w *world) {
	powerOff(w)
	dies(w)
}

func powerOff(w *world) {
	w.affect(subject)
	w.machines[subject].PowerOff()
	w.off.Store(w.machines[subject])
}

func dies(w *world) {
	w.wg.Go(w.members[subject].stop)
	w.conclude("out", w.subjectIs(cluster.Suspect, cluster.Failed))
	if !w.bare {
		w.settle("failed", w.subjectIs(cluster.Failed))
	}
}

func pause(w *world) {
	w.affect(subject)
	w.machines[subject].Pause()
	interrupt(w, w.subjectIs(cluster.Suspect, cluster.Failed), w.machines[subject].Resume)
}

// minority are the machines that a partition separates from the others.
var minority = []int{subject - 1, subject}

func apart(i, j int) bool { return slices.Contains(minority, i) != slices.Contains(minority, j) }

func split(w *world) {
	w.affect(minority...)
	w.setLinks(func(from, to int, l *memnet.Link) {
		switch {
		case !apart(from, to):
		case w.env.reject:
			l.Refuse = true
			l.BlockUDP = true
		default:
			l.Loss = 1
		}
	})
}

// shortPartition heals the network before memberlist gives up on both sides, so that bare
// memberlist can recover too.
func shortPartition(w *world) {
	split(w)
	time.Sleep(10 * time.Second)
	w.connect()
	w.since = time.Now()
	if !w.bare || !w.converged() { // memberlist may have noticed nothing
		w.settle("back", w.converged)
	}
}

func partition(w *world) {
	split(w)
	interrupt(w, func() bool {
		return w.everyPair(func(i, j int, s cluster.State) bool { return !apart(i, j) || s != cluster.Alive })
	}, w.connect)
}

// interrupt waits until an outage is noticed, ends it, and waits until all are back.
func interrupt(w *world, noticed func() bool, end func()) {
	if !w.conclude("out", noticed) {
		return
	}
	time.Sleep(outage - time.Since(w.since))
	if !w.bare && !noticed() {
		w.failf("back in rotation during the outage: %s", w.views())
	}
	end()
	w.since = time.Now()
	w.settle("back", w.converged)
}

func leave(w *world) {
	w.affect(subject)
	m := w.members[subject]
	w.wg.Go(func() {
		m.leave()
		m.stop()
	})
	want := cluster.Left
	if w.bare {
		want = cluster.Failed
	}
	w.settle("left", w.subjectIs(want))
}

// restart replaces the subject the way a scheduler replaces a pod: the old address goes silent, and
// the new process has the same name but no data directory.
func restart(w *world) {
	powerOff(w)
	w.wg.Go(w.members[subject].stop)
	w.start(name(subject), w.machines[0].public.String())
	w.settle("moved", w.observers(func(m member) bool {
		s, addr := m.sees(name(subject))
		return s == cluster.Alive && addr == w.machines[spare].public
	}))
}

func join(w *world) {
	w.start(name(spare), w.machines[0].public.String())
	w.settle("known", w.converged)
}

// announce returns the scenario in which the subject announces value.
func announce(k kind, value string) func(*world) {
	return func(w *world) {
		if err := w.members[subject].announce(k, value); err != nil {
			w.t.Fatal(err)
		}
		w.settle("known", w.observers(func(m member) bool {
			cutOff := k == message && w.env.brokenPair && m == w.members[bystander] // direct messages are not relayed
			return cutOff || m.has(name(subject), k) == value
		}))
	}
}

// changeHealth makes one of the subject's ten services critical. The full list is too large for a
// datagram.
func changeHealth(w *world) {
	var list []cluster.Service
	for part := range slices.Chunk([]byte(noise(2000)), 200) {
		list = append(list, cluster.Service{Name: string(part), Port: 80})
	}
	for _, health := range []string{"passing", "critical"} {
		list[0].Health = health
		w.since = time.Now()
		if err := w.members[subject].(*peer).SetServices(list); err != nil {
			w.t.Fatal(err)
		}
		w.settle("known", w.observers(func(m member) bool { return m.(*peer).lookup(name(subject)).Services[0].Health == health }))
	}
}

// noise returns n bytes of text that cannot be compressed to less than half its size.
func noise(n int) string {
	b := make([]byte, n/2)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b)
	return hex.EncodeToString(b)
}

// diagnose checks that, after the warm-up, a member reports blocked UDP if and only if it has no
// working UDP.
func diagnose(w *world) {
	for range 20 {
		for i, m := range w.members {
			want := w.env.lacksUDP(i)
			if flag, warning := m.(*peer).udpBlocked(); flag != want || warning != want {
				w.failf("%s after %v: UDPBlocked is %t and the warning udp_blocked %t, want %t", name(i), warmUp+time.Since(w.since), flag, warning, want)
				return
			}
		}
		time.Sleep(time.Second)
	}
}
