package balance_test

import (
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/peerhq/peer/agent/balance"
	"github.com/peerhq/peer/selector"
)

// Whether a request is retried depends on its method, its body and how it failed.
func TestRetryDependsOnMethodBodyAndFailure(t *testing.T) {
	with := func(r *http.Request, key string) *http.Request {
		r.Header.Set(key, "1")
		return r
	}
	stream := func(method string) *http.Request {
		r := request(method, io.NopCloser(strings.NewReader("body")))
		r.ContentLength = 4
		return r
	}
	for name, c := range map[string]struct {
		req   *http.Request
		first http.HandlerFunc // nil refuses connections
		want  int              // number of peers that receive the request
	}{
		"GET":                                {request("GET", nil), answer(503), 2},
		"HEAD":                               {request("HEAD", nil), answer(502), 2},
		"OPTIONS":                            {request("OPTIONS", nil), answer(504), 2},
		"TRACE":                              {request("TRACE", nil), answer(503), 2},
		"DELETE":                             {request("DELETE", nil), answer(503), 2},
		"PUT":                                {request("PUT", strings.NewReader("body")), answer(503), 2},
		"PUT without a body":                 {request("PUT", http.NoBody), answer(503), 2},
		"POST":                               {request("POST", strings.NewReader("body")), answer(503), 1},
		"PATCH":                              {request("PATCH", strings.NewReader("body")), answer(503), 1},
		"POST with Idempotency-Key":          {with(request("POST", strings.NewReader("body")), "Idempotency-Key"), answer(503), 2},
		"POST with X-Idempotency-Key":        {with(request("POST", nil), "X-Idempotency-Key"), answer(503), 2},
		"GET, reset":                         {request("GET", nil), reset, 2},
		"POST, reset":                        {request("POST", strings.NewReader("body")), reset, 1},
		"GET, another status":                {request("GET", nil), answer(500), 1},
		"GET, too many requests":             {request("GET", nil), answer(429), 1},
		"PUT of a stream, read":              {stream("PUT"), answer(503), 1},
		"PUT of a stream, reset":             {stream("PUT"), reset, 1},
		"GET, refused":                       {request("GET", nil), nil, 1},
		"POST, refused":                      {request("POST", strings.NewReader("body")), nil, 1},
		"POST of a stream, refused":          {stream("POST"), nil, 1},
		"a keyed POST of a stream, answered": {with(stream("POST"), "Idempotency-Key"), answer(503), 1},
	} {
		bubble(t, name, func(t *testing.T) {
			f := newTestService(t, func(c *balance.Config) { c.Policy = selector.ByKey }, c.first, answer(200), answer(200))
			// Choose a key that selects a first and c second.
			key := keyOf(f.web, "a c")
			f.tr.Key = func(*http.Request) string { return key }
			closed := &closeCounter{}
			if c.req.Body != nil && c.req.Body != http.NoBody {
				closed.Reader = c.req.Body
				c.req.Body = closed
			}
			_, err := f.send(c.req)
			hits := f.takeHits()
			if len(hits) != c.want {
				t.Errorf("the request reached %d peers (%q, error %v), want %d", len(hits), hits, err, c.want)
			}
			for _, h := range hits {
				if c.req.ContentLength > 0 && !strings.HasSuffix(h, " body") {
					t.Errorf("a peer received %q, want the whole body", h)
				}
			}
			wrongPeer := len(hits) > 0 && hits[0][0] != 'c'
			if c.first == nil && (err != nil || wrongPeer) {
				t.Errorf(`after a refused connection: requests received %q, error %v; want a successful retry at peer "c"`, hits, err)
			}
			if closed.Reader != nil && closed.n.Load() != 1 {
				t.Errorf("the request's body was closed %d times, want once", closed.n.Load())
			}
			f.checkNoLeaks()
		})
	}
}

// A request tries each peer at most once, and stops at the attempt limit.
func TestRequestTriesEachPeerAtMostOnce(t *testing.T) {
	bubble(t, "all refuse", func(t *testing.T) {
		f := newTestService(t, nil, nil, nil, nil, nil)
		f.tr.Attempts = 10
		_, err := f.get()
		var tried *balance.TriedError
		if !errors.As(err, &tried) || len(tried.Tries) != 4 || !strings.Contains(err.Error(), "from any of 4 peers") {
			t.Fatalf("GET = %v, want a *TriedError with 4 attempts", err)
		}
		seen := map[string]bool{}
		for _, try := range tried.Tries {
			if seen[try.Peer.Name] || try.Err == nil || try.Status != 0 || !strings.Contains(err.Error(), try.Peer.HostPort()) {
				t.Errorf("attempt at %s = %+v, want a single failed attempt that the error text names", try.Peer.Name, try)
			}
			seen[try.Peer.Name] = true
		}
		f.checkNoLeaks()
	})
	bubble(t, "all are unwell", func(t *testing.T) {
		f := newTestService(t, nil, answer(503), answer(503), answer(503), answer(503), answer(503))
		body, err := f.get()
		hits := f.takeHits()
		if err != nil || len(hits) != 3 || body != "503 by "+hits[2][:1] {
			t.Errorf("GET = %q, %v after the requests %q; want the third peer's 503", body, err, hits)
		}
		slices.Sort(hits)
		if len(slices.Compact(hits)) != 3 {
			t.Errorf("requests received = %q, want 3 different peers", hits)
		}
		f.checkNoLeaks()
	})
	bubble(t, "the only one is unwell", func(t *testing.T) {
		f := newTestService(t, nil, answer(503))
		if body, err := f.get(); err != nil || body != "503 by a" {
			t.Errorf("GET = %q, %v; want 503 from peer a", body, err)
		}
		f.checkNoLeaks()
	})
	bubble(t, "an answer, then none", func(t *testing.T) {
		f := newTestService(t, nil, answer(503), nil)
		f.tr.Key = func(*http.Request) string { return "" }
		for range 4 {
			if body, err := f.get(); err == nil && body != "503 by a" {
				t.Errorf("GET = %q, want 503 from peer a", body)
			}
		}
		f.checkNoLeaks()
	})
}

// An error status moves a key to another peer only if the status is in RetryStatus.
func TestKeyMovesToAnotherPeerOnlyAfterRetryableStatus(t *testing.T) {
	for name, c := range map[string]struct {
		set   []int
		code  int
		moves bool
	}{
		"500":            {nil, 500, false},
		"501":            {nil, 501, false},
		"503":            {nil, 503, true},
		"500 in the set": {[]int{500}, 500, true},
	} {
		bubble(t, name, func(t *testing.T) {
			f := newTestService(t, func(c *balance.Config) { c.Policy = selector.ByKey }, answer(c.code), answer(200), answer(200))
			key := keyOf(f.web, "a b c")
			f.tr.RetryStatus = c.set
			f.tr.Key = func(*http.Request) string { return key }
			for range 5 {
				if _, err := f.get(); err != nil {
					t.Fatal(err)
				}
			}
			p, err := f.web.NextFor(key)
			if err != nil {
				t.Fatal(err)
			}
			if moved := p.Name != "a"; moved != c.moves {
				t.Errorf(`the key maps to peer %s after the requests %q; want (key moved away from peer "a") = %v`, p.Name, f.takeHits(), c.moves)
			}
			f.checkNoLeaks()
		})
	}
}

func TestRetryStatusOptionSelectsWhichResponsesAreRetried(t *testing.T) {
	for name, c := range map[string]struct {
		set    []int
		code   int
		want   int
		blamed bool
	}{
		"default 503":      {nil, 503, 2, true},
		"default 500":      {nil, 500, 1, true},
		"default 429":      {nil, 429, 1, false},
		"500 in the set":   {[]int{500}, 500, 2, true},
		"503 not in it":    {[]int{500}, 503, 1, false},
		"none, and so 503": {[]int{}, 503, 1, false},
	} {
		bubble(t, name, func(t *testing.T) {
			f := newTestService(t, nil, answer(c.code), answer(c.code))
			f.tr.RetryStatus = c.set
			if _, err := f.get(); err != nil {
				t.Error(err)
			}
			if got := len(f.takeHits()); got != c.want {
				t.Errorf("the request was sent to %d peers, want %d", got, c.want)
			}
			strikes := f.standing("a").Strikes + f.standing("b").Strikes
			if blamed := strikes > 0; blamed != c.blamed {
				t.Errorf("recorded peer failures = %d; want (failures > 0) = %v", strikes, c.blamed)
			}
			f.checkNoLeaks()
		})
	}
}
