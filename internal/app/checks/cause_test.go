package checks

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestCauseChangesWithHealthOrAfterThreeEqualProbes(t *testing.T) {
	results := map[rune]result{'.': {Passing, "ok", ""}, 'w': {Warning, "w", ""}, 'a': {Critical, "a", ""}, 'b': {Critical, "b", ""}}
	for probes, want := range map[string]string{ // the cause at each call of OnChange
		"aaaaaaa":   "a",
		"abbabbabb": "a",
		"abbbb":     "a,b",
		"abb.b":     "a",
		"a..":       "a,",
		".aa":       "",
		".aab":      ",b",
		"waa":       "w",
		"aww":       "a,w",
	} {
		chk := &check{ctx: t.Context(), spec: Spec{}.withDefaults(), status: Status{Health: Critical}}
		var causes []string
		c := Start(Config{OnChange: func(string) { causes = append(causes, chk.status.Cause) }})
		for _, probe := range probes {
			c.recordResult(chk, results[probe], 0, false)
		}
		c.Close()
		if got := strings.Join(causes, ","); got != want {
			t.Errorf("probes %q: causes = %q, want %q", probes, got, want)
		}
	}
}

func TestTTLCauseHasNoUserTextAndIgnoresLateReports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := Start(Config{})
		defer c.Close()
		if err := c.Set("web", Spec{TTL: time.Second}); err != nil {
			t.Fatal(err)
		}
		for i, want := range []string{"reported by the service", "TTL expired", "TTL expired", "TTL expired"} {
			if err := c.Report("web", Critical, "private"); err != nil {
				t.Fatal(err)
			}
			if st, _ := c.Status("web"); st.Cause != want {
				t.Errorf("cause after report %d = %q, want %q", i+1, st.Cause, want)
			}
			time.Sleep(2 * time.Second)
		}
	})
}

func TestLongestFailingOfTheWorstChecksGivesTheCause(t *testing.T) {
	health, cause := Summarize([]Status{
		{Health: Critical},
		{Health: Critical, Cause: "flapping", Since: time.Unix(3, 0)},
		{Health: Critical, Cause: "steady", Since: time.Unix(2, 0)},
		{Health: Warning, Cause: "milder", Since: time.Unix(1, 0)},
	})
	if health != Critical || cause != "steady" {
		t.Errorf("Summarize() = %s, %q, want critical, steady", health, cause)
	}
}
