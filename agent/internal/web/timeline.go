package web

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/describe"
)

// Bar is an SVG rectangle in a lane, one horizontal track of a timeline. Its position and size are
// percentages of the lane.
type Bar struct {
	Key string `json:"key"`
	// Kind is "run", "running", "unknown" (the end was never reported), "failed", "gap" or
	// "cross". A cross marks the end of a failed run, however short the run was.
	Kind   string `json:"kind"`
	X      string `json:"x"`
	Y      string `json:"y"`
	Width  string `json:"width"`
	Height string `json:"height"`
	Title  string `json:"title"`
}

const (
	day = 24 * time.Hour
	// columns is the horizontal resolution of a lane. It limits the number of bars for a host
	// with many shards. A bar is at least one column wide, which is 3 px on a 1280 px screen.
	columns = 240
	// autoFitRuns is how many of a lock's newest runs an automatically sized timeline shows: a month
	// of a nightly job.
	autoFitRuns = 30
	// minGap is the shortest time without a lock owner that is drawn as a gap. A normal handover
	// between leaders takes less.
	minGap = time.Second
)

// A period is a time interval on a timeline: a run (a job's execution or a leadership term), or
// a gap between runs. end is where its bar ends, even if the run has no recorded end.
type period struct {
	api.Run
	end time.Time
}

// runFailed reports whether r exited with a non-zero code, lost its lock, or vanished (never
// reported its end).
func runFailed(r api.Run) bool {
	if r.Outcome == api.RunExited {
		return r.ExitCode != nil && *r.ExitCode != 0
	}
	return r.Outcome == api.RunLost || r.Outcome == api.RunVanished
}

func runSucceeded(r api.Run) bool { return r.Outcome == api.RunExited && !runFailed(r) }

// withoutRetainedSuccess removes the runs that could cause false gaps. When the stored history is
// trimmed, it keeps a lock's last successful run even if it drops later ones. The time after such a
// run would look like a gap. So this function drops a lock's oldest run if that is its only success
// and other runs follow. runs must be sorted oldest first.
func withoutRetainedSuccess(runs []period) []period {
	all := map[string]int{}
	successes := map[string]int{}
	for _, p := range runs {
		all[p.Name]++
		if runSucceeded(p.Run) {
			successes[p.Name]++
		}
	}
	seen := map[string]bool{}
	return filterSlice(runs, func(p period) bool {
		retained := !seen[p.Name] && runSucceeded(p.Run) && successes[p.Name] == 1 && all[p.Name] > 1
		seen[p.Name] = true
		return !retained
	})
}

// describeOutcome describes how r ended, in a word or two.
func describeOutcome(r api.Run) string {
	outcome := sanitize(string(r.Outcome))
	switch {
	case r.Outcome == api.RunLost:
		outcome = "lost its lock"
	case r.Outcome == api.RunExited && r.ExitCode != nil:
		outcome = "exit " + strconv.Itoa(*r.ExitCode)
	}
	if r.Maintenance {
		return outcome + " (maintenance)"
	}
	return outcome
}

// endReason returns why r ended, or "".
func endReason(r api.Run) string {
	if r.Reason == "" && r.Outcome == api.RunVanished {
		return "it never reported an end"
	}
	return describe.WithForcedStop(sanitize(r.Reason), r.ForcedStop)
}

func describeEnd(r api.Run) string {
	if why := endReason(r); why != "" {
		return describeOutcome(r) + ": " + why
	}
	return describeOutcome(r)
}

// toPeriods returns runs as periods, oldest first. The end of a vanished run is unknown: if the
// runs are leadership terms (areTerms), it is drawn up to the next term of the same lock. Otherwise
// it has zero length.
func toPeriods(runs []api.Run, areTerms bool, now time.Time) []period {
	out := make([]period, len(runs))
	for i, r := range runs {
		out[i].Run = r
	}
	slices.SortStableFunc(out, func(a, b period) int { return a.Started.Compare(b.Started) })
	next := map[string]time.Time{}
	for i := range slices.Backward(out) {
		p := &out[i]
		switch {
		case p.Ended != nil:
			p.end = *p.Ended
		case p.Outcome == api.RunRunning:
			p.end = now
		case areTerms:
			p.end = cmp.Or(next[p.Name], now)
		default:
			p.end = p.Started
		}
		next[p.Name] = p.Started
	}
	return out
}

// ownerGaps returns the times in which a lock had no owner: between its terms, and after the last.
// A term that has vanished has ended at an unknown time before the next one, so it is followed by a
// gap without a length, which has the outcome api.RunVanished too.
func ownerGaps(terms []period, now time.Time) []period {
	var out []period
	ends := map[string]time.Time{}
	gapUntil := func(name string, t time.Time) {
		if end, ok := ends[name]; ok && t.Sub(end) >= minGap {
			out = append(out, period{api.Run{Name: name, Started: end, Reason: "no owner for " + formatDuration(t.Sub(end))}, t})
		}
	}
	for _, p := range terms {
		gapUntil(p.Name, p.Started)
		if p.Outcome == api.RunVanished {
			out = append(out, period{api.Run{Name: p.Name, Started: p.end, Outcome: api.RunVanished}, p.end})
		}
		if p.end.After(ends[p.Name]) {
			ends[p.Name] = p.end
		}
	}
	for _, name := range slices.SortedFunc(maps.Keys(ends), compareNatural) {
		gapUntil(name, now)
	}
	return out
}

// A window is the time range that a timeline shows. It ends at now.
type window struct {
	now    time.Time
	length time.Duration
}

// windowLengths are the possible lengths of an automatically sized window. A quarter of each is
// a round duration.
var windowLengths = []time.Duration{
	time.Minute, 2 * time.Minute, 4 * time.Minute, 8 * time.Minute, 20 * time.Minute, time.Hour, 4 * time.Hour,
	12 * time.Hour, day, 4 * day, 8 * day, 16 * day, 32 * day,
}

// newWindow returns a window of the given length. If length is 0, it picks the shortest of
// windowLengths that contains the starts of the newest autoFitRuns*numLocks runs. numLocks is the
// number of locks on the timeline.
func newWindow(runs []period, numLocks int, length time.Duration, now time.Time) window {
	if length > 0 {
		return window{now, length}
	}
	var age time.Duration
	if len(runs) > 0 {
		shown := autoFitRuns * max(numLocks, 1)
		oldest := runs[max(0, len(runs)-shown)]
		age = now.Sub(oldest.Started)
	}
	i, _ := slices.BinarySearch(windowLengths, age)
	return window{now, windowLengths[min(i, len(windowLengths)-1)]}
}

func (w window) overlaps(p period) bool { return w.now.Sub(p.end) <= w.length }

// column returns the horizontal position of t, from 0 (the window's start) to columns (now).
func (w window) column(t time.Time) float64 {
	fraction := 1 - w.now.Sub(t).Seconds()/w.length.Seconds()
	return columns * min(max(fraction, 0), 1)
}

// axis returns the labels of the window's start, middle and end.
func (w window) axis() []TextItem {
	return []TextItem{
		{Key: "start", Text: formatDuration(w.length) + " ago"},
		{Key: "middle", Text: formatClock(w.now.Add(-w.length/2), w.now)},
		{Key: "end", Text: "now"},
	}
}

// newBar returns a Bar between two columns, with a height from 0 to 1.
func newBar(kind string, from, to, height float64, title string) Bar {
	percent := func(f float64) string { return strconv.FormatFloat(100*f, 'f', 2, 64) + "%" }
	from = min(from, columns-1)
	return Bar{
		Kind: kind, Title: title,
		X: percent(from / columns), Width: percent(max(to-from, 1) / columns),
		Y: percent(1 - height), Height: percent(height),
	}
}

// barHeight is the height of a bar as a fraction of its lane. It leaves room for failure marks.
const barHeight = 0.7

// runBars returns a bar for each of runs, and the marks of failures.
func (w window) runBars(runs []period) []Bar {
	var out []Bar
	for _, p := range runs {
		kind := "run"
		switch {
		case p.Outcome == api.RunRunning:
			kind = "running"
		case p.Outcome == api.RunVanished:
			kind = "unknown"
		// Only a short run is drawn as failed: a long one did useful work before it failed.
		case runFailed(p.Run) && p.end.Sub(p.Started) < w.length/20:
			kind = "failed"
		}
		out = append(out, newBar(kind, w.column(p.Started), w.column(p.end), barHeight, w.barTitle(p)))
	}
	return withKeys(append(out, w.failureMarks(runs)...))
}

// shardBars returns bars whose height shows how many shards a host owned over time. maxShards
// corresponds to the full bar height. Terms that have vanished get an outline on top of the others,
// because the host may not have worked for most of that time.
func (w window) shardBars(terms []period, maxShards int) []Bar {
	known := filterSlice(terms, func(p period) bool { return p.Outcome != api.RunVanished })
	knownCounts := w.termsPerColumn(known)
	possibleCounts := w.termsPerColumn(terms)
	for c, n := range knownCounts {
		if possibleCounts[c] == n {
			possibleCounts[c] = 0
		}
	}
	outlines := countBars(possibleCounts, maxShards)
	for i, bar := range outlines {
		outlines[i].Kind = "unknown"
		outlines[i].Title = "up to " + bar.Title + ": the end was never reported"
	}
	return withKeys(slices.Concat(outlines, countBars(knownCounts, maxShards), w.failureMarks(terms)))
}

// countBars returns bars for the number of shards in each column.
func countBars(counts []int, maxShards int) []Bar {
	var out []Bar
	for from := 0; from < columns; {
		// Merge neighbouring columns with the same count into one bar.
		to := from
		for to < columns && counts[to] == counts[from] {
			to++
		}
		if n := counts[from]; n > 0 {
			kind := "run"
			if to == columns {
				kind = "running"
			}
			height := max(barHeight*float64(n)/float64(maxShards), 0.1)
			out = append(out, newBar(kind, float64(from), float64(to), height, plural(n, "shard")))
		}
		from = to
	}
	return out
}

// termsPerColumn returns how many of terms were running at the end of each column.
func (w window) termsPerColumn(terms []period) []int {
	out := make([]int, columns)
	for _, p := range terms {
		for c := min(int(w.column(p.Started)), columns-1); c < int(w.column(p.end)); c++ {
			out[c]++
		}
	}
	return out
}

// failureMarks returns a mark at the end of each failed run, at most one for each column.
func (w window) failureMarks(runs []period) []Bar {
	var out []Bar
	var marked [columns + 1]bool
	for _, p := range slices.Backward(runs) {
		if c := math.Round(w.column(p.end)); runFailed(p.Run) && !marked[int(c)] {
			marked[int(c)] = true
			from := max(w.column(p.end)-1, w.column(p.Started))
			out = append(out, newBar("cross", from, from, 1, w.barTitle(p)))
		}
	}
	return out
}

// gapBars returns the bars for gaps. If several gaps begin in one column, only the one that ends
// last is drawn.
func (w window) gapBars(gaps []period) []Bar {
	var longest [columns + 1]period
	for _, g := range gaps {
		if l := &longest[int(w.column(g.Started))]; g.end.After(l.end) {
			*l = g
		}
	}
	var out []Bar
	for _, g := range longest {
		if !g.end.IsZero() {
			title := fmt.Sprintf("%s: %s from %s", sanitize(g.Name), g.Reason, formatClock(g.Started, w.now))
			if g.Outcome == api.RunVanished {
				title = fmt.Sprintf("%s: no owner for an unknown time before %s", sanitize(g.Name), formatClock(g.end, w.now))
			}
			out = append(out, newBar("gap", w.column(g.Started), w.column(g.end), barHeight, title))
		}
	}
	return withKeys(out)
}

// barTitle returns the tooltip of the bar for p.
func (w window) barTitle(p period) string {
	text := sanitize(p.Name) + " from " + formatClock(p.Started, w.now)
	if p.Outcome != api.RunVanished {
		text += " for " + formatDuration(p.end.Sub(p.Started))
	}
	return text + ", " + describeEnd(p.Run)
}

// withKeys numbers the bars, and returns them as a slice that is never nil.
func withKeys(bars []Bar) []Bar {
	for i := range bars {
		bars[i].Key = strconv.Itoa(i)
	}
	return append([]Bar{}, bars...)
}
