package robustness

import "testing"

// attempt returns a hold of a scheduled job. It has succeeded if it lasts 3 s.
func attempt(job, host string, number int, first, last float64) Hold {
	h := hold(job, host, first, last, uint64(first))
	h.Attempt = number
	return h
}

func TestCheckFindsRepeatedTimes(t *testing.T) {
	steady := samples("a", 0, 60)
	twice := []Hold{attempt("once-0", "a", 1, 10, 13), attempt("once-0", "b", 1, 25, 28)}
	nextMinute := twice[1]
	nextMinute.Period++
	retry := attempt("retried-0", "b", 2, 25, 28)
	afterSuccess := []Hold{attempt("retried-0", "c", 1, 10, 13), retry}
	for situation, tt := range map[string]struct {
		holds   []Hold
		samples []Sample
		faults  string
		want    string
	}{
		"two times":                     {[]Hold{twice[0], nextMinute}, steady, "", ""},
		"one time twice":                {twice, steady, "", "repeated time"},
		"twice, although the host died": {twice, steady, "12,5,power,a,-", "repeated time"},
		"twice, with a flush between":   {twice, steady, "20,0,flush,a,-", ""},
		"twice, with a failover":        {twice, append(samples("a", 0, 20), samples("b", 20, 60)...), "", ""},
		"a retry without --attempts":    {[]Hold{attempt("once-0", "a", 1, 10, 11), attempt("once-0", "b", 2, 25, 28)}, steady, "", "repeated time"},
		"a retry after a failure":       {[]Hold{attempt("retried-0", "a", 1, 10, 11), retry}, steady, "", ""},
		"one attempt twice":             {[]Hold{attempt("retried-0", "a", 2, 10, 11), retry}, steady, "", "repeated time"},
		"a retry after a success":       {afterSuccess, steady, "", "repeated time"},
		"another host had a fault":      {afterSuccess, steady, "12,9,kill,b,agent", "repeated time"},
		"the success was not recorded":  {afterSuccess, steady, "12,9,cut,c,all", ""},
	} {
		wantRules(t, situation, checkRepeatedTimes(History{Faults: faults(t, tt.faults), Holds: tt.holds, Samples: tt.samples}), tt.want)
	}
}

func TestCheckFindsLostTimes(t *testing.T) {
	const job = "once-0"
	skipped := run(job, "b", 11, 11.1, 0)
	killed := Run{Start: seconds(10), End: seconds(12), Unit: job, Host: "a", Status: -1, Signalled: true}
	powerLoss := faults(t, "12,5,power,a,-")
	for situation, tt := range map[string]struct {
		history History
		want    string
	}{
		"one host succeeds":          {History{Holds: []Hold{attempt(job, "a", 1, 10, 13)}, Runs: []Run{skipped}}, ""},
		"all hosts skip":             {History{Runs: []Run{skipped}}, "lost time"},
		"a cut-off run exits with 0": {History{Holds: []Hold{attempt(job, "a", 1, 10, 11)}, Runs: []Run{run(job, "a", 10, 11, 0)}}, "lost time"},
		"a host reports a fault":     {History{Faults: faults(t, "9,9,cut,a,all"), Runs: []Run{run(job, "a", 10, 14, 69), skipped}}, ""},
		"it fails without a fault":   {History{Runs: []Run{run(job, "a", 10, 14, 75)}}, "failed time"},
		"its host dies unnoticed":    {History{Faults: powerLoss, Runs: []Run{killed, skipped}}, "lost time"},
		"an agent warns of that":     {History{Faults: powerLoss, Runs: []Run{killed, skipped}, Warnings: []Warning{{seconds(30), job}}}, ""},
		"it warns of another job":    {History{Faults: powerLoss, Runs: []Run{killed, skipped}, Warnings: []Warning{{seconds(30), Job}}}, "lost time"},
	} {
		wantRules(t, situation, Check(tt.history), tt.want)
	}
}
