package httpapi

import (
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/peerhq/peer/internal/testkit/seeds"
)

func TestMatchWildcard(t *testing.T) {
	for _, tt := range []struct {
		pattern, s string
		want       bool
	}{
		{"", "", true},
		{"*", "", true},
		{"*", "abc", true},
		{"?", "", false},
		{"?", "ü", true},
		{"a*c", "abbc", true},
		{"a*c", "abbd", false},
		{"*b*", "abc", true},
		{"**a", "a", true},
		{"a?c*", "abc", true},
		{"a", "ab", false},
		{strings.Repeat("*a", 30) + "b", strings.Repeat("a", 200), false}, // must not take exponential time
	} {
		if got := matchWildcard(tt.pattern, tt.s); got != tt.want {
			t.Errorf("matchWildcard(%q, %q) = %v, want %v", tt.pattern, tt.s, got, tt.want)
		}
	}
}

// FuzzQuery exercises the query string parsers. Each must return either an error with a fix, or
// valid values that survive a round trip.
func FuzzQuery(f *testing.F) {
	for _, s := range []string{
		"", "state=alive,left&tag=a:b:c&name=n*&index=3&wait=5s", "count=3&exclude=a,b&exclude=c&policy=p&key=k&service=s",
		"since=18446744073709551615", "verbose", "%zz", "a=1;b=2", "count=-1", "count=9999999999999999999", "tag=:", "wait=1e9h&index=0",
		"tag=a:b&tag=a:b", "index=%00", "name=" + strings.Repeat("*", 500), "explain&service_tag=a,b", "name=a?n*l*t",
	} {
		f.Add(s)
	}
	var all []string
	for _, rt := range allRoutes {
		all = append(all, rt.params...)
	}
	seeds.Add(f)
	f.Fuzz(func(t *testing.T, raw string) {
		q := parseQuery(raw, all)
		// valid reports whether q has no error, and clears the error.
		valid := func() bool {
			p := toProblem(q.err)
			q.err = nil
			if p != nil && (p.Status != 400 || p.Fix == "" || p.Detail == "") {
				t.Fatalf("query refused with %+v, want a 400 with detail and fix", p)
			}
			return p == nil
		}
		if !valid() {
			return
		}
		for name := range q.Values {
			if !slices.Contains(all, name) {
				t.Fatalf("the unknown parameter %q was accepted", name)
			}
		}
		if mf := q.memberFilter(); valid() {
			for _, s := range mf.states {
				if !slices.Contains(memberStates, s) {
					t.Fatalf("the unknown state %q was accepted", s)
				}
			}
			if len(mf.name) < 100 && utf8.ValidString(mf.name) {
				re := regexp.MustCompile("(?s)^" + strings.NewReplacer(`\\`, `\\`, `\*`, ".*", `\?`, ".").Replace(regexp.QuoteMeta(mf.name)) + "$")
				for _, name := range []string{"a name to hold against", "aab", strings.ReplaceAll(mf.name, "*", "a*")} {
					if got := matchWildcard(mf.name, name); got != re.MatchString(name) {
						t.Fatalf("matchWildcard(%q, %q) = %v, but the equivalent regexp disagrees", mf.name, name, got)
					}
				}
			}
		}
		if n := q.nextQuery(); valid() {
			if n.Count < 1 || n.Count > maxCount {
				t.Fatalf("accepted count %d, want 1 to maxCount", n.Count)
			}
			again := parseQuery(n.Values().Encode(), all)
			if m := again.nextQuery(); again.err != nil || !reflect.DeepEqual(m, n) {
				t.Fatalf("query %+v became %+v, %v after encoding and parsing, want it unchanged", n, m, again.err)
			}
		}
		if b := q.blocking(); valid() && (b.wait < 0 || b.wait > 10*time.Minute) {
			t.Fatalf("accepted wait %v, want 0 to 10m", b.wait)
		}
		q.boolean("verbose")
		valid()
	})
}
