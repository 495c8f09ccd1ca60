package floor

import (
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/testkit/memnet"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// The roles of the machines. The first one is the seed.
const (
	size      = 5
	bystander = 1
	subject   = size - 1 // has the fault, or announces the change
	spare     = size     // runs no member at first
)

const (
	// warmUp is how long a converged cluster runs before the fault.
	warmUp = 8 * time.Second
	// conclusionTimeout is how long to wait for a conclusion. It covers two of memberlist's full
	// state exchanges.
	conclusionTimeout = 60 * time.Second
	// never is the time of a conclusion that was not reached within conclusionTimeout.
	never = time.Duration(math.MaxInt64)
)

// kind is a kind of change that a member announces.
type kind byte

const (
	tags kind = iota
	services
	drain
	event
	message
	load
)

// member is the interface through which scenarios drive both a peer and bare memberlist.
type member interface {
	// sees returns the state and address of name in this member's view.
	sees(name string) (cluster.State, netip.AddrPort)
	announce(k kind, value string) error
	// has returns the value of kind k that this member last received from the named member.
	has(name string, k kind) string
	leave()
	stop()
}

// outcome is the result of one run of a scenario.
type outcome struct {
	times map[string]time.Duration // time until each conclusion was reached
	wrong []string
}

// world is one cluster in one environment, in a synctest bubble.
type world struct {
	t        *testing.T
	env      environment
	bare     bool // the members are bare memberlist
	net      *memnet.Net
	machines []*machine
	members  []member                // indexed like machines
	off      atomic.Pointer[machine] // the machine that has lost power
	wg       sync.WaitGroup
	since    time.Time // time of the last fault or change

	mu       sync.Mutex
	affected []string // the members that the fault separates from the others
	outcome
}

// runScenario runs s once.
func runScenario(t *testing.T, env environment, s scenario, bare bool, run int) (o outcome) {
	random := testenv.NewRand(run)
	testenv.Bubble(t, func(t *testing.T) {
		w := &world{t: t, env: env, bare: bare, net: memnet.New(slow.Seed()+uint64(run), memnet.Link{Latency: lan})}
		w.times = map[string]time.Duration{}
		for i := range size + 1 {
			w.machines = append(w.machines, newMachine(w, i))
		}
		w.connect()
		defer w.close()
		var seeds []string
		for i := range size {
			w.start(name(i), seeds...)
			if bare || i == 0 { // without UDP, memberlist would need minutes with one seed
				seeds = append(seeds, w.machines[i].public.String())
			}
			time.Sleep(random.Duration(time.Second)) // so that the members' timers are out of step
		}
		if w.measure(w.converged) == never {
			t.Fatalf("never converged (bare memberlist: %t): %s", bare, w.views())
		}
		time.Sleep(warmUp)
		w.since = time.Now()
		s.run(w)
		w.mu.Lock()
		defer w.mu.Unlock()
		o = outcome{w.times, slices.Clone(w.wrong)}
	})
	return o
}

func name(i int) string { return fmt.Sprint("m", i) }

// start starts a member on the next machine.
func (w *world) start(name string, seeds ...string) {
	start := startPeer
	if w.bare {
		start = startBare
	}
	m, err := start(w, len(w.members), name, seeds)
	if err != nil {
		w.t.Fatal(err)
	}
	w.members = append(w.members, m)
	w.since = time.Now()
}

func (w *world) close() {
	for _, m := range w.machines {
		for _, h := range m.hosts() {
			h.PowerOff()
		}
	}
	for _, m := range w.members {
		m.stop()
	}
	w.wg.Wait()
	time.Sleep(2 * time.Minute) // let memberlist's last probes and timers finish
}

// setLinks resets each link to the environment's settings, and then applies change to it.
func (w *world) setLinks(change func(from, to int, l *memnet.Link)) {
	for i, from := range w.machines {
		for j, to := range w.machines {
			if i == j {
				continue
			}
			l := memnet.Link{Latency: w.env.delay(), MTU: w.env.mtu, BlockUDP: w.env.dropUDP != nil && w.env.dropUDP(i, j)}
			if w.env.separates(i, j) {
				l.Loss = 1
			}
			change(i, j, &l)
			for _, a := range from.hosts() {
				for _, b := range to.hosts() {
					w.net.SetLink(a, b, l)
				}
			}
		}
	}
}

// connect gives all links the properties of the environment.
func (w *world) connect() { w.setLinks(func(int, int, *memnet.Link) {}) }

// affect records that the members on these machines are about to be separated from the others.
func (w *world) affect(machines ...int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, i := range machines {
		w.affected = append(w.affected, name(i))
	}
}

// noteOut is called when m leaves rotation in the view of observer.
func (w *world) noteOut(observer string, m cluster.Member) {
	w.mu.Lock()
	defer w.mu.Unlock()
	a := slices.Contains(w.affected, observer)
	b := slices.Contains(w.affected, m.Name)
	if a == b && !(a && observer == m.Name) {
		w.wrong = append(w.wrong, fmt.Sprintf("%s shows the healthy %s as %s (%s)", observer, m.Name, m.State, m.Cause))
	}
}

func (w *world) failf(format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.wrong = append(w.wrong, fmt.Sprintf(format, args...))
}

// measure waits until cond holds and returns the time since the last fault or change, to a
// millisecond or 2 %.
func (w *world) measure(cond func() bool) time.Duration {
	for {
		synctest.Wait()
		d := time.Since(w.since)
		switch {
		case d > conclusionTimeout:
			return never
		case cond():
			return d
		}
		time.Sleep(max(time.Millisecond, (d / 50).Truncate(time.Millisecond)))
	}
}

// conclude records when cond first holds, and reports whether it did.
func (w *world) conclude(conclusion string, cond func() bool) bool {
	w.times[conclusion] = w.measure(cond)
	if w.times[conclusion] == never {
		w.failf("%s: the views are %s", conclusion, w.views())
	}
	return w.times[conclusion] != never
}

// settle is like conclude, but also requires peers to stay in that state for 10 s.
func (w *world) settle(conclusion string, cond func() bool) {
	if !w.conclude(conclusion, cond) || w.bare {
		return
	}
	for range 100 {
		time.Sleep(100 * time.Millisecond)
		if !cond() {
			w.failf("%s: undone after %v: %s", conclusion, time.Since(w.since), w.views())
			return
		}
	}
}

// observers returns a condition that is true when f holds for every original member except the
// subject.
func (w *world) observers(f func(member) bool) func() bool {
	return func() bool { return !slices.ContainsFunc(w.members[:subject], func(m member) bool { return !f(m) }) }
}

// subjectIs returns the condition that all observers show the subject in one of these states.
func (w *world) subjectIs(states ...cluster.State) func() bool {
	return w.observers(func(m member) bool {
		s, _ := m.sees(name(subject))
		return slices.Contains(states, s)
	})
}

// everyPair reports whether f holds for the state of each member j in the view of each i.
func (w *world) everyPair(f func(i, j int, s cluster.State) bool) bool {
	for i, m := range w.members {
		for j := range w.members {
			if s, _ := m.sees(name(j)); !f(i, j, s) {
				return false
			}
		}
	}
	return true
}

func (w *world) converged() bool {
	return w.everyPair(func(_, _ int, s cluster.State) bool { return s == cluster.Alive })
}

// views returns the first letters of the states in each view, such as "aaaaf aaaas".
func (w *world) views() string {
	var b strings.Builder
	w.everyPair(func(i, j int, s cluster.State) bool {
		if i > 0 && j == 0 {
			b.WriteByte(' ')
		}
		b.WriteByte((s + "-")[0])
		return true
	})
	return b.String()
}
