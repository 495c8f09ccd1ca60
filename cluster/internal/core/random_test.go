package core

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/slow"
)

// TestRandomFaultsKeepInvariantsAndViewsConverge injects random faults and checks the invariants after each one. Once the cluster
// settles, all views must be identical and correct. A failing run is shrunk and, if it used a
// custom seed, saved in testdata/found.
func TestRandomFaultsKeepInvariantsAndViewsConverge(t *testing.T) {
	t.Parallel()
	slow.WithoutRace(t)
	steps, seed := steps()
	failed := 0
	first := seed
	done := uint64(0)
	for ; done < steps && failed < 3; seed++ {
		lines := randomFaults(seed)
		n, broken := playFaults(seed, lines)
		done += n
		if broken == "" {
			continue
		}
		failed++
		lines, broken = shrink(seed, lines, broken)
		t.Errorf("random faults with seed %d broke an invariant: %s\n%s", seed, broken, strings.Join(lines, "\n"))
		if firstSeed() != 0 { // the default seeds run every time, so there is no need to save them
			saveFailingRun(t, seed, broken, lines)
		}
	}
	t.Logf("%d steps, seeds %d to %d", done, first, seed-1)
}

// foundDir holds the runs that once violated an invariant. Each file is named after its seed.
const foundDir = "testdata/found"

func saveFailingRun(t *testing.T, seed uint64, broken string, lines []string) {
	what, _, _ := strings.Cut(broken, "\n")
	file := filepath.Join(foundDir, fmt.Sprint(seed))
	must(os.MkdirAll(foundDir, 0o755))
	must(os.WriteFile(file, fmt.Appendf(nil, "# %s\n%s\n", what, strings.Join(lines, "\n")), 0o644))
	t.Logf("kept as %s: TestSavedFaultRunsKeepInvariants plays it from now on", file)
}

// TestSavedFaultRunsKeepInvariants replays the runs that TestRandomFaultsKeepInvariantsAndViewsConverge saved, and checks the same invariants.
func TestSavedFaultRunsKeepInvariants(t *testing.T) {
	files, err := filepath.Glob(foundDir + "/*")
	must(err)
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			seed, err := strconv.ParseUint(filepath.Base(file), 10, 64)
			must(err)
			text, err := os.ReadFile(file)
			must(err)
			if _, broken := playFaults(seed, commands(parseScenario(string(text))[0].head)); broken != "" {
				t.Error(broken)
			}
		})
	}
}

// randomFaults returns a scenario of random faults.
func randomFaults(seed uint64) []string {
	r := rng(seed*7919 + 3)
	pick := func(of ...string) string { return of[r.below(len(of))] }
	n := []int{2, 3, 4, 5, 6, 8, 9, 12, 16}[r.below(9)]
	host := func() string { return fmt.Sprint("n", 1+r.below(n)) }
	lines := []string{fmt.Sprint("start ", n), "run 5s"}
	pace := r.below(3)
	extra := n
	for range 2 + r.below(9) {
		switch r.below(24) {
		case 0, 1:
			lines = append(lines, "kill "+host())
		case 2:
			lines = append(lines, "poweroff "+host())
		case 3, 4:
			lines = append(lines, "start "+host())
		case 5:
			lines = append(lines, fmt.Sprint("start ", host(), " fresh seed=n", 1+r.below(n), pick("", " back=1h")))
		case 6, 7:
			lines = append(lines, "pause "+host()+" "+pick("900ms", "1500ms", "2s", "3s", "5s", "9s", "20s"))
		case 8:
			at := 1 + r.below(n)
			if at < n {
				lines = append(lines, fmt.Sprintf("cut n1-n%d | n%d-n%d", at, at+1, n))
			}
		case 9:
			lines = append(lines, pick("deaf ", "mute ", "isolate ")+host())
		case 10:
			lines = append(lines, "loss "+host()+pick(" in ", " out ")+pick("20%", "50%", "80%"))
		case 11:
			lines = append(lines, "loss all "+pick("5%", "20%", "40%"))
		case 12:
			lines = append(lines, "heal")
		case 13:
			lines = append(lines, pick("leave ", "forget "+host()+" ")+host())
		case 14:
			extra++
			lines = append(lines, fmt.Sprintf("start n%d seed=%s%s", extra, host(), pick("", " copy="+host(), " name="+host())))
		case 15:
			lines = append(lines, pick("slow 5%", "twice 5%", "cut "+host()+" > "+host()))
		case 16:
			lines = append(lines, "reset "+pick("all", host()))
		case 17:
			lines = append(lines, "refuse "+host()+" "+host())
		case 18:
			lines = append(lines, pick("wall ", "nolink ")+host())
		case 19:
			lines = append(lines, "flap "+host()+pick(" in ", " out ")+pick("50% 1s 10s", "100% 3s 20s"))
		case 20:
			lines = append(lines, "readdress "+host())
		case 21, 22:
			lines = append(lines, "tags "+host())
		case 23:
			lines = append(lines, "cpu "+pick("1ms", "3ms", "5ms"))
		}
		if r.below(3) >= pace {
			lines = append(lines, "run "+pick("1ms", "100ms", "700ms", "2s", "5s", "12s", "40s"))
		}
	}
	return lines
}

// playFaults runs the commands in lines, lets the cluster settle, and returns the first violation.
func playFaults(seed uint64, lines []string) (steps uint64, broken string) {
	s := newScenario(seed)
	w := s.w
	defer func() {
		if p := recover(); p != nil {
			steps = max(w.steps, 1)
			broken = fmt.Sprint("panic: ", p)
		}
	}()
	fail := func(format string, args ...any) (uint64, string) {
		return w.steps, fmt.Sprintf("%v: ", w.now) + fmt.Sprintf(format, args...)
	}
	check := func() string {
		for _, p := range w.running() {
			if err := p.core.check(); err != "" {
				return p.h.label + ": " + err
			}
		}
		if len(w.violations) > 0 {
			return w.violations[0]
		}
		return ""
	}
	for _, l := range lines {
		s.do(l)
		if b := check(); b != "" {
			return fail("after %q: %s", l, b)
		}
	}
	s.do("heal")
	w.run(21 * time.Second) // wait out the longest pause
	if len(w.running()) == 0 {
		return w.steps, ""
	}
	if w.hosts[0].proc == nil {
		s.do("start n1")
	}
	w.markDisturbed()
	for _, p := range w.running() { // join isolated members, as an operator would
		if p.h.index > 0 {
			p.exchange(w.hosts[0].addr)
		}
	}
	if took, ok := w.until(12*time.Second, func() bool { return s.holds("agree", nil) }); !ok {
		return fail("views differ %v after the last fault:\n%s%s", took, s.views(), s.differences())
	}
	differs := time.Duration(0)
	for end := w.now + 40*time.Second; w.now < end; {
		w.run(250 * time.Millisecond)
		differs += 250 * time.Millisecond
		if s.holds("agree", nil) {
			differs = 0
		}
		if differs > time.Second {
			return fail("views differ again:\n%s%s", s.views(), s.differences())
		}
		if b := check(); b != "" {
			return fail("at rest: %s", b)
		}
	}
	for _, p := range w.running() {
		for _, o := range w.procs {
			i, ok := p.core.Shown(o.id)
			switch {
			case o.gone && ok && i.ShownState == Alive:
				return fail("%s shows %s, which died, as alive:\n%s", p.h.label, w.label(o.id), s.views())
			case !o.gone && (!ok || i.ShownState >= Failed):
				return fail("%s does not show %s as living:\n%s", p.h.label, w.label(o.id), s.views())
			}
		}
	}
	limit := maxDamping + time.Minute
	if took, ok := w.until(limit, func() bool { return s.holds("whole", nil) }); !ok {
		return fail("not converged %v after the last fault:\n%s%s", took, s.views(), s.stats(s.hosts([]string{"all"})))
	}
	if !s.holds("told", nil) {
		return fail("some members lack another member's current tags:\n%s%s", s.views(), s.differences())
	}
	for _, p := range w.running() {
		holders := map[string]int{}
		for _, r := range p.core.table.byID {
			if i, ok := p.core.Shown(r.ID); ok && i.ShownState == Alive && !i.Shadowed {
				holders[r.Name]++
				if holders[r.Name] > 1 {
					return fail("%s knows two holders of %s", p.h.label, r.Name)
				}
			}
		}
		for _, o := range w.running() {
			if holders[o.name] != 1 {
				return fail("%s knows no holder of %s", p.h.label, o.name)
			}
		}
	}
	if b := check(); b != "" {
		return fail("at the end: %s", b)
	}
	return w.steps, ""
}

// shrink minimizes a failing scenario by dropping commands and halving durations.
func shrink(seed uint64, lines []string, broken string) ([]string, string) {
	tries := 0
	for again := true; again && tries < 150; {
		again = false
		for i := len(lines) - 1; i >= 1; i-- {
			less := slices.Delete(slices.Clone(lines), i, i+1)
			tries++
			if _, b := playFaults(seed, less); b != "" {
				lines = less
				broken = b
				again = true
			}
		}
		for i, l := range lines {
			f := strings.Fields(l)
			if f[0] != "run" && f[0] != "pause" {
				continue
			}
			d := mustDuration(f[len(f)-1]) / 2
			if d < time.Millisecond {
				continue
			}
			f[len(f)-1] = d.String()
			less := slices.Clone(lines)
			less[i] = strings.Join(f, " ")
			tries++
			if _, b := playFaults(seed, less); b != "" {
				lines = less
				broken = b
				again = true
			}
		}
	}
	return lines, broken
}

// check describes the first invariant that c violates, or returns "".
func (c *Core) check() string {
	hash := uint64(0)
	live := 0
	alive := 0
	gone := 0
	ring := 0
	for i, r := range c.table.byID {
		hash += r.checksum()
		unsorted := i > 0 && c.table.byID[i-1].ID >= r.ID
		if unsorted || c.table.rows[r.ID] != r {
			return "the rows are not in order"
		}
		if r.State == Alive {
			alive++
		}
		if r.State.gone() {
			gone++
			if slices.Contains(c.table.ring, r) {
				return "a departed member is on the ring"
			}
			if r.watch != nil && c.self.State != Left {
				return "a departed member is watched"
			}
		} else {
			live++
			ring++
			if !slices.Contains(c.table.ring, r) {
				return "a live member is not on the ring"
			}
		}
		if !slices.Contains(c.table.rowsNamed(r.Name), r) || !c.hasAddr(r) {
			return "a row is missing in an index"
		}
		if len(r.votes) > maxVotes {
			return "too many votes"
		}
		if r.scheduled != slices.Contains(c.table.scheduled, r) {
			return "a row's scheduled flag disagrees with table.scheduled"
		}
		if len(r.votes) > 0 && !r.scheduled && !r.State.gone() {
			return "a row has votes but is not scheduled"
		}
		if (r.watch != nil) != slices.Contains(c.watches.partners, r) {
			return "a row's watch disagrees with the list of partners"
		}
		if w := r.watch; w != nil && w.dialing && c.now-w.lastDialAt > time.Minute {
			return "a dial has been pending for over a minute"
		}
	}
	switch {
	case hash != c.table.hash:
		return "the hash is wrong"
	case live != ring || alive != c.table.numAlive || gone != c.table.numGone || ring != len(c.table.ring) || len(c.table.rows) != len(c.table.byID):
		return fmt.Sprintf("the counts are wrong: live %d %d, gone %d %d, ring %d %d", live, ring, gone, c.table.numGone, ring, len(c.table.ring))
	case len(c.selfState.votes) > maxVotes || len(c.broadcaster.queue) > len(c.table.byID):
		return "a queue is too long"
	case len(c.watches.partners) > 4*maxRingWalk:
		return "too many partners"
	case c.self.State >= Failed && c.self.State != Left:
		return "this peer's own state is " + c.self.State.String()
	}
	return ""
}

// differences lists the records on which the tables disagree.
func (s *scenario) differences() string {
	var b strings.Builder
	for _, o := range s.w.procs {
		var texts []string
		for _, p := range s.viewers() {
			text := "nothing"
			if r := p.core.table.rows[o.id]; r != nil {
				text = fmt.Sprintf("%d %v %v #%d", r.Incarnation, r.State, r.Cause, r.Record.MetaVersion)
			}
			texts = append(texts, p.h.label+": "+text)
		}
		if slices.ContainsFunc(texts, func(t string) bool {
			_, a, _ := strings.Cut(t, ":")
			_, z, _ := strings.Cut(texts[0], ":")
			return a != z
		}) {
			fmt.Fprintf(&b, "  record of %s (%d): %s\n", s.w.label(o.id), o.id, strings.Join(texts, ", "))
		}
	}
	return b.String()
}

func (c *Core) hasAddr(r *memberRow) bool {
	for o := c.table.byAddr[r.Addr]; o != nil; o = o.nextByAddr {
		if o == r {
			return true
		}
	}
	return false
}
