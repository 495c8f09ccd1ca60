package httpapi

import (
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// A query holds the parsed URL parameters of a request. Its accessors record the first invalid
// parameter in err, which a handler checks once after it has read all of its parameters.
type query struct {
	url.Values
	err error
}

// parseQuery parses the query string raw. It refuses parameters that are not in known:
// a misspelt filter must not be ignored.
func parseQuery(raw string, known []string) *query {
	v, err := url.ParseQuery(raw)
	q := &query{Values: v}
	if err != nil {
		q.fail("escape special characters as %XX", "the query does not parse: %v", err)
	}
	for _, name := range slices.Sorted(maps.Keys(v)) {
		if slices.Contains(known, name) {
			continue
		}
		fix := "leave it out: this path takes no parameters"
		if len(known) > 0 {
			fix = suggest(name, known, "use "+strings.Join(known, ", "))
		}
		q.fail(fix, "unknown parameter %q", name)
		break
	}
	return q
}

// withOnlyKnown returns the raw query without any parameters other than known, even malformed ones.
func withOnlyKnown(raw string, known []string) string {
	pairs := slices.DeleteFunc(strings.Split(raw, "&"), func(pair string) bool {
		name, _, _ := strings.Cut(pair, "=")
		return !slices.Contains(known, name)
	})
	return strings.Join(pairs, "&")
}

// fail records a 400 error with a suggested fix, unless an earlier error is recorded.
func (q *query) fail(fix, format string, args ...any) {
	if q.err == nil {
		q.err = badRequest(fix, format, args...)
	}
}

// single returns a parameter that may be given at most once, or "" if it is absent.
func (q *query) single(name string) string {
	if n := len(q.Values[name]); n > 1 {
		q.fail("pass it only once", "parameter %q is given %d times", name, n)
	}
	return q.Get(name)
}

// list returns the values of a parameter that may be repeated or separated by commas.
func (q *query) list(name string) []string {
	var out []string
	for _, v := range q.Values[name] {
		for item := range strings.SplitSeq(v, ",") {
			item = strings.TrimSpace(item)
			if item != "" {
				out = append(out, item)
			}
		}
	}
	return out
}

// tags returns the tag=KEY:VALUE parameters. A value may contain colons.
func (q *query) tags() map[string]string {
	out := map[string]string{}
	for _, t := range q.Values["tag"] {
		k, v, ok := strings.Cut(t, ":")
		if !ok || k == "" {
			q.fail("use tag=KEY:VALUE", "tag %q is not KEY:VALUE", t)
		}
		if old, dup := out[k]; dup && old != v {
			q.fail("pass only one value for each tag", "tag %q has two values, %q and %q", k, old, v)
		}
		out[k] = v
	}
	return out
}

// number returns a parameter as a non-negative integer, or fallback if it is absent.
func (q *query) number(name string, fallback uint64) uint64 {
	if !q.Has(name) {
		return fallback
	}
	s := q.single(name)
	n, err := strconv.ParseUint(s, 10, 64)
	if err != nil {
		q.fail("use a number, such as "+name+"=42", "%s %q is not a non-negative integer", name, s)
	}
	return n
}

// boolean returns a boolean parameter. A parameter without a value, as in ?force, is true.
func (q *query) boolean(name string) bool {
	s := q.single(name)
	if s == "" {
		return q.Has(name)
	}
	b, err := strconv.ParseBool(s)
	if err != nil {
		q.fail("use true, false or just ?"+name, "%s %q is neither true nor false", name, s)
	}
	return b
}
