package dns_test

import (
	"testing"
	"testing/synctest"
	"time"

	mdns "github.com/miekg/dns"

	"github.com/peerhq/peer/agent/internal/dns"
)

// A truncated response is cached until the source changes. source.turn counts how often it is
// built.
func TestTruncatedResponsesAreCached(t *testing.T) {
	for _, qtype := range []uint16{mdns.TypeA, mdns.TypeSRV} {
		synctest.Test(t, func(t *testing.T) {
			source := new(fakeSource)
			s := dns.Unserved(source)
			query := new(mdns.Msg).SetQuestion("large.service.peer.", qtype)
			first := roundTrip(t, s, query, true).String()
			expect := func(when string, builds int64) {
				t.Helper()
				if got := roundTrip(t, s, query, true).String(); got != first || source.turn.Load() != builds {
					t.Errorf("%s: the response was built %d times, want %d; response:\n%s\nwant\n%s", when, source.turn.Load(), builds, got, first)
				}
			}
			expect("again", 1)
			source.version.Add(1)
			expect("after a change", 2)
			time.Sleep(time.Hour)
			expect("after an hour", 2)
			if whole := roundTrip(t, s, query, false); len(whole.Answer) != 1000 {
				t.Errorf("the query over TCP returned %d records, want all 1000", len(whole.Answer))
			}
		})
	}
}

// With a record limit, addresses rotate even in a truncated response.
func TestTruncatedResponsesStillRotateWithRecordLimit(t *testing.T) {
	s := dns.Unserved(new(fakeSource))
	s.Configure("", 40)
	query := new(mdns.Msg).SetQuestion("large.service.peer.", mdns.TypeA)
	if a, b := roundTrip(t, s, query, true), roundTrip(t, s, query, true); !a.Truncated || formatMsg(a) == formatMsg(b) {
		t.Errorf("the same query returned %s and then %s, want two different truncated responses", formatMsg(a), formatMsg(b))
	}
}
