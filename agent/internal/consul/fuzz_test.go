package consul_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path"
	"regexp/syntax"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/hashicorp/go-bexpr"

	"github.com/peerhq/peer/agent/internal/consul"
	"github.com/peerhq/peer/internal/testkit/seeds"
)

// Any read returns either JSON with an index or a one-line error, and allocates a bounded amount of
// memory.
func FuzzRead(f *testing.F) {
	for _, s := range []string{
		"catalog/services", "health/service/web?passing&tag=v1&near=_agent&index=7&wait=10s", "catalog/service/web?node-meta=a:b&dc=peer",
		"health/state/any?index=18446744073709551615", "catalog/node/a?wait=-1s", "kv/a?raw", "health/service/%2e%2e?passing=%zz", "x?index=1&index=2", "health/service/web?tag=;",
		"catalog/nodes?dc=east", "catalog/nodes?filter=" + url.QueryEscape(regexpBomb),
	} {
		f.Add(s)
	}
	source := newFakeSource()
	source.set("web", source.instanceOn(0, nil), source.instanceOn(1, func(i *consul.Instance) { i.Tags = []string{"v1"} }))
	h := handlerOf(source, unlimitedWaiting)
	seeds.Add(f)
	f.Fuzz(func(t *testing.T, s string) { checkRead(t, h, s) })
}

// Any filter is either refused or applied to each kind of entry.
func FuzzFilter(f *testing.F) {
	for _, s := range []string{
		`Service.Port == 81 and not "v1" in Service.Tags`, `(Node.Meta.zone != z0 or ServiceName is empty)`, `Checks.Status matches "^p"`,
		`Meta["k"] == v`, `ServicePort == -1.5`, "Status not contains `x`", `Name matches "("`, "((((((((((", `a == "`,
		regexpBomb, `Node matches "^(a|b+){2,90}$" or not Node not matches "(?i)[[:alpha:]]{100,}"`, `Node matches "(.?.?){1000}"`,
	} {
		f.Add(s)
	}
	source := newFakeSource()
	source.set("web", source.instanceOn(0, nil), source.instanceOn(1, func(i *consul.Instance) {
		i.Tags = []string{"v1"}
		i.Meta = map[string]string{"k": "v"}
	}))
	h := handlerOf(source, unlimitedWaiting)
	seeds.Add(f)
	f.Fuzz(func(t *testing.T, filter string) {
		for _, p := range []string{"health/service/web", "health/state/any", "catalog/service/web", "catalog/nodes", "agent/members"} {
			checkRead(t, h, p+"?filter="+url.QueryEscape(filter))
		}
	})
}

// maxAllocated bounds the bytes that one read of a tiny cluster allocates.
const maxAllocated = 64 << 20

// countInstructions compiles the regular expressions of a parsed filter, and returns their size.
func countInstructions(t *testing.T, tree any) int {
	switch e := tree.(type) {
	case *bexpr.UnaryExpression:
		return countInstructions(t, e.Operand)
	case *bexpr.BinaryExpression:
		return countInstructions(t, e.Left) + countInstructions(t, e.Right)
	case *bexpr.MatchExpression:
		if e.Operator != bexpr.MatchMatches && e.Operator != bexpr.MatchNotMatches {
			return 0
		}
		re, err := syntax.Parse(e.Value.Raw, syntax.Perl)
		if err != nil {
			t.Fatal(err)
		}
		prog, err := syntax.Compile(re.Simplify())
		if err != nil {
			t.Fatal(err)
		}
		return len(prog.Inst)
	}
	return 0
}

// checkRead requests the path s under /v1/ without blocking, and checks the response.
func checkRead(t *testing.T, h http.Handler, s string) {
	u, err := url.Parse("/v1/" + s)
	if err != nil || u.Host != "" {
		return
	}
	gone, cancel := context.WithCancel(context.Background())
	cancel()
	req := (&http.Request{Method: http.MethodGet, URL: u, Header: http.Header{}, Host: "localhost"}).WithContext(gone)
	w := httptest.NewRecorder()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	h.ServeHTTP(w, req)
	runtime.ReadMemStats(&after)
	if n := after.TotalAlloc - before.TotalAlloc; n > maxAllocated {
		t.Errorf("request %q allocated %d MB, want at most maxAllocated", s, n>>20)
	}
	if dc := u.Query().Get("dc"); w.Code == http.StatusInternalServerError && (dc == "" || dc == "peer") {
		t.Errorf("request %q returned status 500 and body %s, want 500 only for an unknown datacenter", s, w.Body) // Consul uses 500 only for an unknown datacenter
	}
	if strings.HasPrefix(path.Clean(u.Path), "/v1/agent/health/") || strings.HasPrefix(u.Path, "/v1/agent/health/") {
		return // these routes report health in the status code
	}
	switch w.Code {
	case http.StatusOK:
		index, err := strconv.ParseUint(w.Header().Get("X-Consul-Index"), 10, 64)
		if err != nil || index == 0 || !json.Valid(w.Body.Bytes()) {
			t.Errorf("request %q returned X-Consul-Index %d (parse error %v) and body %s, want a positive index and valid JSON", s, index, err, w.Body)
		}
		if filter := u.Query().Get("filter"); filter != "" {
			tree, _ := bexpr.Parse("", []byte(filter))
			if n := countInstructions(t, tree); n > 1000 {
				t.Errorf("request %q: the accepted filter runs %d regexp instructions per input byte, want at most 1000", s, n)
			}
		}
	case http.StatusBadRequest, http.StatusNotFound, http.StatusMethodNotAllowed, http.StatusInternalServerError, http.StatusNotImplemented:
		if b := w.Body.Bytes(); len(b) < 5 || slices.Index(b, '\n') != len(b)-1 {
			t.Errorf("request %q returned status %d and body %q, want a one-line error message", s, w.Code, b)
		}
	default:
		t.Errorf("request %q returned status %d and body %s, want status 200, 400, 404, 405, 500 or 501", s, w.Code, w.Body)
	}
}

// BenchmarkHealthService measures a read of one service with various numbers of instances.
func BenchmarkHealthService(b *testing.B) {
	for _, n := range []int{3, 100, 1000} {
		b.Run(fmt.Sprintf("instances=%d", n), func(b *testing.B) {
			f := newFakeSource()
			var list []consul.Instance
			for i := range n {
				list = append(list, f.instanceOn(i%3, func(x *consul.Instance) { x.Port = uint16(i); x.Health = "passing" }))
			}
			f.set("web", list...)
			h := handlerOf(f, unlimitedWaiting)
			b.ReportAllocs()
			for b.Loop() {
				w := httptest.NewRecorder()
				h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/v1/health/service/web?passing", nil))
				if w.Code != 200 {
					b.Fatalf("status = %d, want 200", w.Code)
				}
			}
		})
	}
}
