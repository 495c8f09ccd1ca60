package declared

import (
	"slices"
	"time"

	"github.com/peerhq/peer/internal/app/jobs/jobapi"
	"github.com/peerhq/peer/internal/ledger"
)

// A State is what the hosts have declared. The zero value has nothing.
type State struct {
	index ledger.CrontabIndex
	texts map[string]*text
}

// A File is the last declaration of one file of a host.
type File struct {
	jobapi.Crontab
	Node string
	// IsCalled is set while cron on that host keeps calling `peer cron` for it.
	IsCalled bool
}

// Files returns the files of all hosts.
func (s State) Files() (files []File) {
	for _, host := range s.index.Hosts {
		if t := s.texts[host.Digest]; t != nil {
			files = append(files, File{t.Crontab, host.Node, s.isCalled(host)})
		}
	}
	return files
}

func (s State) isCalled(host ledger.CrontabHost) bool {
	return s.index.Now.Sub(host.Last) <= ledger.CrontabGap
}

// CrontabsOf returns what node has declared.
func (s State) CrontabsOf(node string) jobapi.Crontabs {
	out := jobapi.Crontabs{Crontabs: []jobapi.Crontab{}}
	for _, f := range s.Files() {
		if f.Node == node {
			out.Crontabs = append(out.Crontabs, f.Crontab)
		}
	}
	return out
}

// Has reports whether the last declaration of any file has the job name.
func (s State) Has(name string) bool {
	return slices.ContainsFunc(s.index.Hosts, func(host ledger.CrontabHost) bool {
		t := s.texts[host.Digest]
		return t != nil && t.jobs[name].Name != "" && host.Last.After(s.index.Forgotten[name])
	})
}

// A Period is a time in which a job had one schedule.
type Period struct {
	job
	Since time.Time
	Until time.Time // zero while it is in force
}

func (p Period) isInForce() bool { return p.Until.IsZero() }

// Periods returns the periods of each job that some file has now, in the order of their start.
//
// A text stays in force when nobody declares it any more, because a job is overdue if its cron has stopped. It ends when
// its hosts have edited the file, or when they fall silent while other hosts declare some of its jobs.
func (s State) Periods() map[string][]Period {
	lastOnAHost := map[string]time.Time{} // by digest
	for _, host := range s.index.Hosts {
		lastOnAHost[host.Digest] = host.Last
	}
	later := map[string]ledger.CrontabSpan{} // for each job, the bounds of the spans that were declared after this one
	periods := map[string][]Period{}
	for _, span := range slices.Backward(s.index.Spans) {
		t := s.texts[span.Digest]
		if t == nil {
			continue
		}
		seen, isOnAHost := lastOnAHost[span.Digest]
		delete(lastOnAHost, span.Digest) // the hosts have only the newest span of a text
		isInForce := isOnAHost
		for name := range t.jobs {
			isInForce = isInForce && later[name].Last.Sub(seen) <= ledger.CrontabGap
		}
		for name, job := range t.jobs {
			forgotten := s.index.Forgotten[name]
			p := Period{job: job, Since: latest(span.First, forgotten)}
			if !isInForce {
				p.Until = latest(span.Last, later[name].First)
			}
			if span.Last.After(forgotten) {
				periods[name] = append(periods[name], p)
			}
			later[name] = widened(later[name], span)
		}
	}
	for name, all := range periods {
		periods[name] = joined(all)
		if !slices.ContainsFunc(all, Period.isInForce) {
			delete(periods, name)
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

// widened returns the bounds of both. bounds may be zero.
func widened(bounds, span ledger.CrontabSpan) ledger.CrontabSpan {
	if bounds.First.IsZero() || span.First.Before(bounds.First) {
		bounds.First = span.First
	}
	bounds.Last = latest(bounds.Last, span.Last)
	return bounds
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
