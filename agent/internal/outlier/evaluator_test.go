package outlier_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/peerhq/peer/agent/internal/outlier"
)

// An instance is ejected only if enough hosts see it fail more often than the other instances. Each
// host sends 10 requests per second to this instance and 90 to the others. Cases that expect no
// ejection also run at a tenth of that rate.
func TestJudgeEjectsInstanceOnlyIfEnoughHostsSeeItFailMoreThanOthers(t *testing.T) {
	for name, c := range map[string]struct {
		here, others float64 // share of requests that fail
		broken       int     // hosts whose requests all fail, wherever they go
		hosts        int
		within       int // limit on the seconds until ejection; 0 means no ejection
	}{
		"fails all":                  {1, 0, 0, 30, 3},
		"fails half":                 {0.5, 0, 0, 30, 3},
		"fails a third, others some": {0.33, 0.05, 0, 30, 4},
		"seen by three hosts":        {0.5, 0, 0, 3, 5},
		"well":                       {0.01, 0.01, 0, 30, 0},
		"all fail 5 %":               {0.05, 0.05, 0, 30, 0},
		"all fail half":              {0.5, 0.5, 0, 30, 0},
		"all fail":                   {1, 1, 0, 30, 0},
		"one host is broken":         {0.01, 0.01, 1, 30, 0},
		"a third is broken":          {0.01, 0.01, 10, 30, 0},
		"seen by two hosts":          {1, 0, 0, 2, 0},
	} {
		for _, rate := range []int{10, 1} {
			if rate == 1 && c.within > 0 {
				continue
			}
			t.Run(fmt.Sprintf("%s, %d a second", name, rate), func(t *testing.T) {
				rng := rand.New(rand.NewPCG(1, 2))
				fail := func(n int, share float64) outlier.Count {
					out := outlier.Count{Requests: float64(n)}
					for range n {
						if rng.Float64() < share {
							out.Failed++
						}
					}
					return out
				}
				var j outlier.Evaluator
				for second := 1; second <= 600; second++ {
					for h := range c.hosts {
						here := c.here
						others := c.others
						if h < c.broken {
							here = 1
							others = 1
						}
						if err := j.Record(string(rune('a'+h)), outlier.Report{Instance: fail(rate, here), Others: fail(9*rate, others)}); err != nil {
							t.Fatal(err)
						}
					}
					why := j.Tick(true)
					if why == "" && second < 600 {
						continue
					}
					if why != "" && (c.within == 0 || second > c.within || !strings.Contains(why, "of their requests")) {
						t.Errorf("the instance was ejected after %d s, want within %d s (0 means never); reason: %s", second, c.within, why)
					}
					if why == "" && c.within > 0 {
						t.Error("the instance was never ejected, want an ejection")
					}
					return
				}
			})
		}
	}
}

// One host that reports ten million requests per second can neither prevent nor cause an ejection.
func TestOneHostCannotCauseOrPreventEjection(t *testing.T) {
	const hugeCount = 1e7
	honest := func(failed float64) outlier.Report {
		return outlier.Report{Instance: outlier.Count{Requests: 10, Failed: failed}, Others: outlier.Count{Requests: 90}}
	}
	for name, c := range map[string]struct {
		says   outlier.Report
		failed float64 // failures per ten requests of each other host
		hosts  int
		out    bool
	}{
		"all is well there, of three":  {outlier.Report{Instance: outlier.Count{Requests: hugeCount}, Others: outlier.Count{Requests: 1}}, 10, 3, true},
		"all is well there, half fail": {outlier.Report{Instance: outlier.Count{Requests: hugeCount}, Others: outlier.Count{Requests: 1}}, 5, 10, true},
		"all fail elsewhere":           {outlier.Report{Instance: outlier.Count{Requests: 10}, Others: outlier.Count{Requests: hugeCount, Failed: hugeCount}}, 5, 10, true},
		"all fail there":               {outlier.Report{Instance: outlier.Count{Requests: hugeCount, Failed: hugeCount}, Others: outlier.Count{Requests: hugeCount}}, 0, 3, false},
	} {
		t.Run(name, func(t *testing.T) {
			var j outlier.Evaluator
			out := false
			for range 10 {
				for h := range c.hosts - 1 {
					_ = j.Record(fmt.Sprint(h), honest(c.failed))
				}
				_ = j.Record("it", c.says)
				out = out || j.Tick(true) != ""
			}
			if out != c.out {
				t.Errorf("Tick ejected the instance = %v, want %v", out, c.out)
			}
		})
	}
}

// Repeated ejections last 10, 20, 40 and 40 seconds. An ejection ends early if the service needs
// the instance.
func TestEjectionBacksOffAndEndsEarlyIfServiceNeedsTheInstance(t *testing.T) {
	var j outlier.Evaluator
	bad := outlier.Report{Instance: outlier.Count{Requests: 50, Failed: 50}, Others: outlier.Count{Requests: 50}}
	out := func(mayEject func(second int) bool) (seconds int) {
		for second := range 100 {
			for _, h := range []string{"a", "b", "c"} {
				_ = j.Record(h, bad)
			}
			if j.Tick(mayEject(second)) != "" {
				seconds++
			} else if seconds > 0 {
				return seconds
			}
		}
		return seconds
	}
	for _, want := range []int{10, 20, 40, 40} {
		if got := out(func(int) bool { return true }); got != want {
			t.Errorf("the instance was ejected for %d s, want %d s", got, want)
		}
	}
	if got := out(func(s int) bool { return s < 5 }); got > 4 {
		t.Errorf("ejected for %d s, want at most 4 because the service needs the instance", got)
	}
	if got := out(func(int) bool { return false }); got != 0 {
		t.Error("the instance was ejected although ejection was not allowed")
	}
}

func TestRecordRejectsInvalidCounts(t *testing.T) {
	var j outlier.Evaluator
	for _, c := range []outlier.Count{{-1, 0}, {1, 2}, {math.NaN(), 0}, {1, math.NaN()}, {math.Inf(1), 1}, {1e13, 1}, {1, -1}} {
		if j.Record("a", outlier.Report{Instance: c}) == nil || j.Record("a", outlier.Report{Others: c}) == nil {
			t.Errorf("Record accepted the count %v, want an error", c)
		}
	}
}
