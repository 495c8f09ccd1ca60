package robustness

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func seconds(n float64) time.Duration { return time.Duration(n * float64(time.Second)) }

func hold(lock, host string, first, last float64, token uint64) Hold {
	return Hold{First: seconds(first), Last: seconds(last), Lock: lock, Host: host, Token: token}
}

func run(unit, host string, start, end float64, status int) Run {
	return Run{Start: seconds(start), End: seconds(end), Unit: unit, Host: host, Status: status}
}

func faults(t *testing.T, text string) []Fault {
	t.Helper()
	plan, err := ParsePlan(text)
	if err != nil {
		t.Fatal(err)
	}
	return plan.Faults
}

// samples returns one for each second of a healthy cluster whose primary is on this host.
func samples(primary string, from, to int) (all []Sample) {
	replicas := slices.DeleteFunc(slices.Clone(Hosts), func(host string) bool { return host == primary })
	for at := from; at < to; at++ {
		all = append(all, Sample{
			At:      seconds(float64(at)),
			Servers: map[string]Server{primary: {IsPrimary: true, ID: "id-of-" + primary, Replicas: replicas}},
			Named:   map[string]string{"a": primary, "b": primary, "c": primary},
		})
	}
	return all
}

func wantRules(t *testing.T, situation string, found []Violation, want string) {
	t.Helper()
	var rules []string
	for _, v := range found {
		rules = append(rules, v.Rule)
	}
	if got := strings.Join(slices.Compact(rules), ", "); got != want {
		t.Errorf("%s: violations = %v, want %q", situation, found, want)
	}
}

func TestCheckFindsTooManyHoldersAndFallingTokens(t *testing.T) {
	for situation, tt := range map[string]struct {
		holds []Hold
		want  string
	}{
		"one at a time":        {[]Hold{hold(Leader, "a", 0, 5, 1), hold(Leader, "b", 6, 9, 2)}, ""},
		"different locks":      {[]Hold{hold(Leader, "a", 0, 5, 2), hold(Queued, "b", 1, 9, 1)}, ""},
		"an overlap":           {[]Hold{hold(Leader, "a", 0, 5, 1), hold(Leader, "b", 4, 9, 2)}, "too many holders"},
		"only flock has seen":  {[]Hold{{Lock: Leader, Crowded: true}}, "too many holders"},
		"a repeated token":     {[]Hold{hold(Leader, "a", 0, 5, 2), hold(Leader, "b", 6, 9, 2)}, "falling token"},
		"two in the semaphore": {[]Hold{hold(Semaphore, "a", 0, 5, 2), hold(Semaphore, "b", 1, 5, 1)}, ""},
		"three in it":          {[]Hold{hold(Semaphore, "a", 0, 5, 1), hold(Semaphore, "b", 1, 5, 2), hold(Semaphore, "c", 2, 5, 3)}, "too many holders"},
		"its token falls":      {[]Hold{hold(Semaphore, "a", 0, 1, 2), hold(Semaphore, "b", 20, 21, 1)}, "falling token"},
	} {
		wantRules(t, situation, Check(History{Holds: tt.holds}), tt.want)
	}
}

func TestCheckFindsRepeatedAndSkippedJobs(t *testing.T) {
	once := []Hold{hold(Job, "a", 12.1, 12.7, 1)}
	twice := append(once, hold(Job, "b", 13.1, 13.7, 2))
	succeeded := []Run{run(Job, "a", 12, 12.8, 0), run(Job, "b", 13, 13.8, 0)}
	for situation, tt := range map[string]struct {
		history History
		want    string
	}{
		"one host runs it":         {History{Holds: once, Runs: succeeded}, ""},
		"two run it":               {History{Holds: twice, Runs: succeeded}, "repeated job"},
		"the first was cut short":  {History{Holds: []Hold{hold(Job, "a", 12.1, 12.2, 1), twice[1]}}, ""},
		"a failover came between":  {History{Holds: twice, Samples: append(samples("a", 10, 13), samples("b", 13, 15)...)}, ""},
		"none runs it":             {History{Runs: succeeded}, "skipped job"},
		"it ran a period before":   {History{Holds: []Hold{hold(Job, "a", 0.1, 0.7, 1)}, Runs: succeeded}, "skipped job"},
		"one host reports failure": {History{Runs: []Run{run(Job, "a", 12, 16, 69), run(Job, "b", 13, 13.1, 0)}}, ""},
	} {
		wantRules(t, situation, Check(tt.history), tt.want)
	}
}

func TestCheckFindsAStallOnlyWhileLocksCouldBeGranted(t *testing.T) {
	var others []Hold
	for _, lock := range []string{Queued, Polled, Semaphore, Python, Node} {
		others = append(others, hold(lock, "a", 0, 60, 1))
	}
	steady := samples("a", 0, 60)
	disagreeing := samples("a", 0, 60)
	for _, s := range disagreeing {
		s.Named["c"] = "c"
	}
	for situation, tt := range map[string]struct {
		samples []Sample
		faults  string
		resumes float64 // the leader stops at 10 s
		want    string
	}{
		"the leader returns in time":       {steady, "", 30, ""},
		"it returns late":                  {steady, "", 35, "stall"},
		"it never returns":                 {steady, "", 99, "stall"},
		"a replica is stuck":               {steady, "5,50,stuck,c,-", 35, "stall"},
		"a replica's host is cut off":      {disagreeing, "0,60,cut,c,all", 35, "stall"},
		"the primary's agent is dead":      {steady, "5,50,kill,a,agent", 35, "stall"},
		"both replicas have a fault":       {steady, "5,25,stuck,c,- 5,25,lossy,b,30", 35, ""},
		"the primary loses packets":        {steady, "5,25,lossy,a,30", 35, ""},
		"no host is healthy":               {steady, "5,25,kill,a,agent 5,25,bridge,b,7946", 35, ""},
		"the Sentinels disagree":           {disagreeing, "", 35, ""},
		"a failover has restarted the gap": {append(samples("a", 0, 20), samples("b", 20, 60)...), "", 35, ""},
	} {
		holds := append(slices.Clone(others), hold(Leader, "a", 0, 10, 1), hold(Leader, "b", tt.resumes, 100, 2))
		wantRules(t, situation, Check(History{Faults: faults(t, tt.faults), Holds: holds, Samples: tt.samples}), tt.want)
	}
}

func TestCheckFindsLeftoversAndExits(t *testing.T) {
	refused := run(Private, "b", 20, 20.1, 75)
	for situation, tt := range map[string]struct {
		run    Run
		faults string
		want   string
	}{
		"held long after a cut":         {refused, "10,3,cut,b,all", "leftover"},
		"held just after a cut":         {refused, "15,3,cut,b,all", ""},
		"held after the agent's death":  {refused, "10,0,kill,b,agent", ""},
		"held after other work stopped": {refused, "10,20,stop,b,queued", "leftover"},
		"a shared lock is held":         {run(Polled, "b", 20, 20.1, 75), "", ""},
		"a candidate exits":             {run(Leader, "b", 0, 20, 0), "", "exit"},
		"a candidate is killed":         {Run{Unit: Leader, Status: -1, Signalled: true}, "", ""},
		"a command fails":               {run(Queued, "b", 0, 20, 1), "", "exit"},
	} {
		wantRules(t, situation, Check(History{Faults: faults(t, tt.faults), Runs: []Run{tt.run}}), tt.want)
	}
}

func TestTimelineShowsWhatLedToAViolation(t *testing.T) {
	h := History{
		Faults:  faults(t, "1,2,power,c,- 90,30,cut,a,all"),
		Holds:   []Hold{hold(Queued, "a", 89, 104, 1), hold(Polled, "c", 95, 98, 1), hold(Queued, "b", 100, 103, 2)},
		Samples: append(samples("a", 94, 95), samples("b", 95, 96)...),
	}
	const want = `   89.0  queued on a from 89.0 to 104.0 s with the token 1
   90.0  begin 90.0,30.0,cut,a,all
   95.0  primary: b (id-of-)
  100.0  queued on b from 100.0 to 103.0 s with the token 2
  100.0  VIOLATION: too many holders
  120.0  end 90.0,30.0,cut,a,all
`
	if got := Timeline(h, Check(h)[0]); got != want {
		t.Errorf("Timeline =\n%swant\n%s", got, want)
	}
}
