package selector_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/selector"
)

// play runs a script of reports and pauses: "a+" is a success of a, "a-" a failure, "a=5ms" a
// success with a latency, "3*a-" three failures, and "2s" a pause.
func play(t testing.TB, s *selector.Selector[string], script string) {
	t.Helper()
	duration := func(text string) time.Duration {
		d, err := time.ParseDuration(text)
		if err != nil {
			t.Fatal(err)
		}
		return d
	}
	for step := range strings.FieldsSeq(script) {
		times := 1
		if strings.Contains(step, "*") {
			if _, err := fmt.Sscanf(step, "%d*%s", &times, &step); err != nil {
				t.Fatal(err)
			}
		}
		for range times {
			switch step[1] {
			case '+':
				s.Report(step[:1], nil, 0)
			case '-':
				s.Report(step[:1], errRefused, 0)
			case '=':
				s.Report(step[:1], nil, duration(step[2:]))
			default:
				time.Sleep(duration(step))
			}
		}
	}
}

// picksAfter plays a script and returns the peers that are picked afterwards. It also checks that a
// view picks the same peers.
func picksAfter(t *testing.T, cfg selector.Config[string], peers, script string) (picked string) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		cfg.ID = itself
		cfg.Seed = "me"
		s := selector.New(cfg)
		s.Set(strings.Split(peers, ""))
		view := s.Where("all", nil)
		time.Sleep(time.Hour) // the age of the selector must not matter
		for step := range strings.FieldsSeq(script) {
			view.Len() // builds its rotation
			play(t, s, step)
		}
		got := pickedPeers(t, s, 40, itself)
		expect(t, script+", in a view", pickedPeers(t, view, 40, itself), got...)
		picked = strings.Join(got, "")
	})
	return picked
}

func TestCooldownDependsOnReportHistory(t *testing.T) {
	for _, c := range []struct{ rule, script, live string }{
		{"a short burst among many successes is an accident", "100*a+ 3*a-", "abcd"},
		{"unless it lasts", "100*a+ 101ms 3*a-", "bcd"},
		{"or a quarter of the requests fail", "8*a+ 3*a-", "bcd"},
		{"a success ends a row of failures", "a+ 2*a- a+ 2*a-", "abcd"},
		{"a success ends the doubling", "a- 1s a- a+ 11s a- 1s", "abcd"},
		{"more than half cool down if a peer works", "d- 20*d+ a- b- c-", "d"},
		{"but not if a tenth of its requests fail", "d- 8*d+ a- b- c-", "cd"},
		{"or its last success is old", "d+ 1001ms a- b- c-", "cd"},
		{"when that peer fails, the cool-down that ends first is cut short", "a- 1s d+ a- b- 1ms c- 3*d-", "bd"},
		{"strained peers keep the help of a peer that works at times", "100*a=10ms 1s 100*b=90ms 3*a-", "abcd"},
		{"but not of one that never works", "100*a=10ms 1s 100*b=90ms c-", "abd"},
	} {
		if got := picksAfter(t, selector.Config[string]{}, "abcd", c.script); got != c.live {
			t.Errorf("%s: peers picked after %q = %s, want %s", c.rule, c.script, got, c.live)
		}
	}
}

// With only two peers, Fastest compares both and always picks the better one.
func TestFastestRanksPeersByReportedLatencyAndErrors(t *testing.T) {
	for _, c := range []struct{ rule, script, want string }{
		{"a slow peer is avoided", "a=1ms b=15ms 20s a=1ms", "a"},
		{"and tried again within half a minute", "a=1ms b=15ms 30s a=1ms", "b"},
		{"or after any longer time", "a=1ms b=15ms 1h a=1ms", "b"},
		{"a peer that fails fast is not fast", "a=2ms 3*b=1ms b-", "a"},
		{"a rare failure costs little", "a=2ms 50*b=1ms b-", "b"},
		{"also after a long pause", "100*a=1ms b=1ms 10h 50*b+ b- a=2ms", "b"},
	} {
		cfg := selector.Config[string]{Policy: selector.Fastest, Cooldown: -1}
		if got := picksAfter(t, cfg, "ab", c.script); got != c.want {
			t.Errorf("%s: peers picked after %q = %s, want %s", c.rule, c.script, got, c.want)
		}
	}
}

func TestLatencyIsMovingAverage(t *testing.T) {
	for script, want := range map[string]time.Duration{
		"a=10ms a=20ms a=60ms":    30 * time.Millisecond,
		"a=10ms a+ a-":            10 * time.Millisecond,  // only known latencies count
		"100*a=100ms 10s a=200ms": 163 * time.Millisecond, // 1/e of the old mean is left
		"b=10ms a=1h":             200 * time.Millisecond, // capped at 20 times the overall mean
	} {
		synctest.Test(t, func(t *testing.T) {
			s := ofStrings("me")
			s.Set([]string{"a", "b"})
			play(t, s, "1h "+script)
			if got := s.Explain(selector.Want{Exclude: []string{"b"}})[0].Latency.Round(time.Millisecond); got != want {
				t.Errorf("Latency after %q = %v, want %v", script, got, want)
			}
		})
	}
}

// The latency baseline takes minutes to rise, but falls immediately.
func TestSelectorReportsStrainWhileLatencyIsFarAboveBaseline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := ofStrings("me")
		s.Set([]string{"a"})
		time.Sleep(time.Hour)
		for i, c := range []struct {
			latency, lasts time.Duration
			want           bool
		}{
			{10 * time.Millisecond, 2 * time.Minute, false},
			{18 * time.Millisecond, 30 * time.Second, false},
			{50 * time.Millisecond, 30 * time.Second, true},
			{50 * time.Millisecond, 5 * time.Minute, false},
			{10 * time.Millisecond, time.Minute, false},
			{30 * time.Millisecond, 30 * time.Second, true},
		} {
			for range c.lasts / time.Second {
				time.Sleep(time.Second)
				s.Report("a", nil, c.latency)
			}
			if got := s.Strained(); got != c.want {
				t.Errorf("step %d, latency %v for %v: Strained() = %v, want %v", i, c.latency, c.lasts, got, c.want)
			}
		}
	})
}

// Tally counts each report once, and yield may call the selector.
func TestTallyCountsEachReportOnce(t *testing.T) {
	s := ofStrings("me")
	s.Set([]string{"a", "b"})
	play(t, s, "a+ a+ a-")
	var got []string
	for range 2 {
		s.Tally(func(p string, requests, failed int) {
			got = append(got, fmt.Sprint(p, " ", requests, failed))
			s.Report("b", nil, 0)
		})
	}
	expect(t, "two tallies", got, "a 3 1", "b 1 0")
}
