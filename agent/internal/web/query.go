package web

import (
	"net/url"
	"slices"
	"strings"
	"time"
)

// Kind says what a detail page of the status page is about: a member, service, election or lock.
// Its value is also the query parameter that holds the name of that subject, as in ?member=NAME.
type Kind string

// The kinds of pages.
const (
	Overview     Kind = ""
	KindMember   Kind = "member"
	KindService  Kind = "service"
	KindElection Kind = "election"
	KindLock     Kind = "lock"
	// KindOutages is the page of all outages. It has no subject, so its parameter is ?outages=true.
	KindOutages Kind = "outages"
)

// Kinds lists the kinds of pages that have a subject.
var Kinds = []Kind{KindMember, KindService, KindElection, KindLock}

// Query selects the content of a page. The zero value is the unfiltered overview.
type Query struct {
	Kind Kind
	// Name is the subject of a detail page. It is unused if Kind is Overview.
	Name string
	// Filter holds words that a row must all contain, ignoring case.
	Filter string
	// Sort is the key in MemberSortColumns by which members are sorted, with the prefix "-" for
	// descending order. If it is empty, members with problems come first.
	Sort string
	// Span is the time range of all timelines. If it is 0, each timeline gets a range that fits its
	// data.
	Span time.Duration
	// All lists every election and job, however many there are.
	All bool
}

// linkTo returns the URL of a detail page.
func linkTo(kind Kind, name string) string { return Query{Kind: kind, Name: name}.link() }

// link returns the URL of the page that q selects.
func (q Query) link() string {
	v := url.Values{}
	if q.Kind == KindOutages {
		v.Set(string(q.Kind), "true")
	} else if q.Kind != Overview {
		v.Set(string(q.Kind), q.Name)
	}
	if q.Filter != "" {
		v.Set("filter", q.Filter)
	}
	if q.Sort != "" {
		v.Set("sort", q.Sort)
	}
	if q.Span > 0 {
		v.Set("span", strings.TrimSuffix(q.Span.String(), "0m0s"))
	}
	if q.All {
		v.Set("all", "true")
	}
	if len(v) == 0 {
		return "/"
	}
	return "/?" + v.Encode()
}

// SpanChoice is a link to the same page with a different time range for its timelines.
type SpanChoice struct {
	Key     string `json:"key"`
	Link    string `json:"link"`
	Current string `json:"current"` // the value of aria-current
}

// spanChoices returns a link for each selectable time range, and marks the current one.
func (q Query) spanChoices() []SpanChoice {
	var out []SpanChoice
	for _, d := range []time.Duration{0, time.Hour, day, 7 * day, 30 * day} {
		c := SpanChoice{Key: formatDuration(d)}
		if d == 0 && q.Kind == KindOutages { // its default is a day
			continue
		}
		if d == 0 {
			c.Key = "fit"
		}
		isDefault := q.Kind == KindOutages && q.Span == 0 && d == day
		if d == q.Span || isDefault {
			c.Current = "true"
		}
		other := q
		other.Span = d
		c.Link = other.link()
		out = append(out, c)
	}
	return out
}

// A filter is the words that a row must all contain, in lower case.
type filter []string

func newFilter(s string) filter { return strings.Fields(strings.ToLower(s)) }

// wordsNotIn returns the words of f that occur in none of texts. Callers match a table row first, and
// then its nested items, such as a service's instances, against the remaining words.
func (f filter) wordsNotIn(texts ...string) filter {
	if len(f) == 0 {
		return nil
	}
	text := strings.ToLower(strings.Join(texts, " "))
	return slices.DeleteFunc(slices.Clone(f), func(word string) bool { return strings.Contains(text, word) })
}

// matches reports whether every word of f occurs in at least one of texts.
func (f filter) matches(texts ...string) bool { return len(f.wordsNotIn(texts...)) == 0 }
