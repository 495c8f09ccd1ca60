package declared

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/peerhq/peer/internal/app/jobs/jobapi"
	"github.com/peerhq/peer/internal/ledger"
)

// A Period is a time in which a job had one schedule.
type Period struct {
	*job
	Since time.Time
	Until time.Time // zero while it is in force
}

func (p Period) isInForce() bool { return p.Until.IsZero() }

// Periods returns the periods of each job that some file has now, in the order of their start. The caller must not
// modify them.
func (s State) Periods() map[string][]Period { return s.past.periods }

// DroppedSince reports whether the job name was declared, and has left all files. started is the start of its last
// scheduled run. If that is too late to have come from its line, the job has moved to another scheduler instead.
func (s State) DroppedSince(name string, started time.Time) bool {
	last, isDropped := s.past.dropped[name]
	return isDropped && started.Sub(last.Until) <= ledger.CrontabGap+last.connectWait()
}

func (j *job) connectWait() time.Duration { return time.Duration(j.ConnectWaitMS) * time.Millisecond }

// A term is a span of a text, reduced to what the periods depend on. It stays the same from one call of cron to the next.
type term struct {
	digest      string
	text        *text
	first, last time.Time
	isInForce   bool
}

// termsOf returns the terms in the order of their last declaration.
//
// A text stays in force when nobody declares it any more, because a job is overdue if its cron has stopped. It ends when
// its hosts have edited the file, or when they fall silent while other hosts declare some of its jobs.
func termsOf(index ledger.CrontabIndex, texts map[string]*text) (terms []term) {
	lastOnAHost := map[string]time.Time{} // by digest
	for _, host := range index.Hosts {
		lastOnAHost[host.Digest] = host.Last
	}
	var lastForgotten time.Time
	for _, at := range index.Forgotten {
		lastForgotten = latest(lastForgotten, at)
	}
	for i, span := range slices.Backward(index.Spans) {
		t := texts[span.Digest]
		if t == nil {
			continue
		}
		seen, isOnAHost := lastOnAHost[span.Digest]
		delete(lastOnAHost, span.Digest) // the hosts have only the newest span of a text
		replaces := func(later ledger.CrontabSpan) bool {
			return later.Last.Sub(seen) > ledger.CrontabGap && t.sharesAJobWith(texts[later.Digest])
		}
		next := term{span.Digest, t, span.First, span.Last, isOnAHost && !slices.ContainsFunc(index.Spans[i+1:], replaces)}
		if next.isInForce && next.last.After(lastForgotten) { // it only matters whether it follows each Forget
			next.last = lastForgotten.Add(time.Millisecond)
		}
		terms = append(terms, next)
	}
	slices.Reverse(terms)
	sortNeighboursInForce(terms)
	return terms
}

// sortNeighboursInForce gives a fixed order to the terms that overtake each other with every call of cron.
func sortNeighboursInForce(terms []term) {
	from := 0
	for i := range len(terms) + 1 {
		if i == len(terms) || !terms[i].isInForce {
			slices.SortFunc(terms[from:i], func(a, b term) int { return cmp.Compare(a.digest, b.digest) })
			from = i + 1
		}
	}
}

// A past has the periods of all jobs, and what they follow from. It is immutable.
type past struct {
	terms     []term
	forgotten map[string]time.Time

	periods map[string][]Period // of the jobs that some file has now
	dropped map[string]Period   // the last period of each other job
}

// updated returns the past that follows from terms and forgotten, which is p unless they have changed.
func (p past) updated(terms []term, forgotten map[string]time.Time) past {
	if slices.Equal(p.terms, terms) && maps.Equal(p.forgotten, forgotten) {
		return p
	}
	next := past{terms, forgotten, map[string][]Period{}, map[string]Period{}}
	for name, all := range periodsOf(terms, forgotten) {
		if slices.ContainsFunc(all, Period.isInForce) {
			next.periods[name] = joined(all)
		} else {
			next.dropped[name] = slices.MaxFunc(all, func(a, b Period) int { return a.Until.Compare(b.Until) })
		}
	}
	return next
}

// periodsOf returns a period for each job of each term.
func periodsOf(terms []term, forgotten map[string]time.Time) map[string][]Period {
	firstOfLater := map[string]time.Time{} // for each job, the earliest start of the terms that were declared after this one
	periods := map[string][]Period{}
	for _, t := range slices.Backward(terms) {
		for _, j := range t.text.jobs {
			later, hasLater := firstOfLater[j.Name]
			p := Period{job: j, Since: latest(t.first, forgotten[j.Name])}
			if !t.isInForce {
				p.Until = latest(t.last, later)
			}
			if t.last.After(forgotten[j.Name]) {
				periods[j.Name] = append(periods[j.Name], p)
			}
			if !hasLater || t.first.Before(later) {
				firstOfLater[j.Name] = t.first
			}
		}
	}
	return periods
}

func latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// joined sorts the periods, and joins those with one schedule that touch. So an edit of another line changes nothing.
func joined(periods []Period) (out []Period) {
	slices.SortFunc(periods, func(a, b Period) int { return a.Since.Compare(b.Since) })
	newest := map[jobapi.DeclaredJob]int{} // indexes out
	for _, p := range periods {
		i, isKnown := newest[p.DeclaredJob]
		switch {
		case isKnown && out[i].isInForce():
		case !isKnown || out[i].Until.Before(p.Since):
			newest[p.DeclaredJob] = len(out)
			out = append(out, p)
		case p.isInForce() || p.Until.After(out[i].Until):
			out[i].Until = p.Until
		}
	}
	return out
}
