package web

import (
	"net/url"
	"slices"
	"strings"
	"time"
)

// Kind is what a page is about. It is also the query parameter that has the name.
type Kind string

// The kinds of pages.
const (
	Overview     Kind = ""
	KindMember   Kind = "member"
	KindService  Kind = "service"
	KindElection Kind = "election"
	KindLock     Kind = "lock"
)

// Kinds are the kinds of pages about one thing.
var Kinds = []Kind{KindMember, KindService, KindElection, KindLock}

// Query selects what a page shows. The zero value is the whole overview.
type Query struct {
	Kind   Kind
	Name   string        // of the one thing, unless Kind is Overview
	Filter string        // words that a row must all contain, in any case
	Sort   string        // of the members: one of Columns, after a - to descend; "" for problems first
	Span   time.Duration // of all timelines; 0 fits each to its runs
}

// linkTo returns the address of the page about one thing.
func linkTo(kind Kind, name string) string { return Query{Kind: kind, Name: name}.link() }

func (q Query) link() string {
	v := url.Values{}
	if q.Kind != Overview {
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
	if len(v) == 0 {
		return "/"
	}
	return "/?" + v.Encode()
}

// Choice is a link to the same page with another span.
type Choice struct {
	Key     string `json:"key"`
	Link    string `json:"link"`
	Current string `json:"current"` // the value of aria-current
}

func (q Query) spanChoices() []Choice {
	var out []Choice
	for _, d := range []time.Duration{0, time.Hour, day, 7 * day, 30 * day} {
		c := Choice{Key: formatDuration(d)}
		if d == 0 {
			c.Key = "fit"
		}
		if d == q.Span {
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

// without returns the words that are in none of texts. A row's parts are filtered by the
// words that the row itself lacks.
func (f filter) without(texts ...string) filter {
	if len(f) == 0 {
		return nil
	}
	text := strings.ToLower(strings.Join(texts, " "))
	return slices.DeleteFunc(slices.Clone(f), func(word string) bool { return strings.Contains(text, word) })
}

func (f filter) matches(texts ...string) bool { return len(f.without(texts...)) == 0 }
