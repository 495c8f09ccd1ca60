package consul

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/go-bexpr"

	"github.com/peerhq/peer/internal/base/duration"
)

const (
	defaultWait = 5 * time.Minute
	maxWait     = 10 * time.Minute
	// jitterDivisor limits the jitter that is added to a wait to wait/16, as in Consul.
	jitterDivisor = 16
)

// A query holds the parsed parameters of a request. Consistency and formatting parameters are
// ignored, and so are unknown ones, as in Consul.
type query struct {
	body     []byte // the body of a write
	name     string // the service, node, check or state named at the end of the path
	values   url.Values
	index    uint64
	wait     time.Duration
	passing  bool
	tags     []string // an instance must have all of them; sorted
	nodeMeta []string // KEY:VALUE, a node must have all of them; sorted
	near     string   // sort results by round-trip time from this node
	filter   string   // an expression, or ""
	// evaluator is the compiled filter. go-bexpr must stay at the version that Consul uses:
	// later versions treat lists differently.
	evaluator *bexpr.Evaluator
}

// unsupportedParams would change the meaning of a response, so they are rejected, not ignored.
var unsupportedParams = []string{"peer", "sg", "next-token", "kind"}

// parseQuery parses the parameters of r. filterType is a value of the type that ?filter applies
// to, or nil if the route does not support filters.
func parseQuery(r *http.Request, datacenter string, filterType any) (query, error) {
	var q query
	// url.ParseQuery rejects semicolons, but scripts leave them unescaped in a check's ?note.
	v, err := url.ParseQuery(strings.ReplaceAll(r.URL.RawQuery, ";", "%3B"))
	if err != nil {
		return q, statusError(http.StatusBadRequest, "Invalid query: %v", err)
	}
	for _, name := range unsupportedParams {
		if v.Get(name) != "" {
			return q, statusError(http.StatusBadRequest, "Invalid query: peer does not support the parameter %q; remove it", name)
		}
	}
	for _, name := range []string{"ns", "partition"} {
		if s := v.Get(name); s != "" && s != "default" {
			return q, statusError(http.StatusBadRequest, "Invalid query: %s %q: peer supports only the default one", name, s)
		}
	}
	if dc := v.Get("dc"); dc != "" && dc != datacenter {
		return q, statusError(http.StatusInternalServerError, "No path to datacenter: %q; this agent's datacenter is %q", dc, datacenter)
	}
	if s := v.Get("index"); s != "" {
		if q.index, err = strconv.ParseUint(s, 10, 64); err != nil {
			return q, statusError(http.StatusBadRequest, "Invalid index")
		}
	}
	if s := v.Get("wait"); s != "" {
		q.wait, err = duration.Parse(s)
		if err != nil || q.wait < 0 {
			return q, statusError(http.StatusBadRequest, "Invalid wait time")
		}
	}
	if q.passing, err = boolParam(v, "passing"); err != nil {
		return q, err
	}
	q.filter = v.Get("filter")
	if q.filter != "" {
		if filterType == nil {
			return q, statusError(http.StatusBadRequest, "Invalid query: filters are not supported at %s", r.URL.Path)
		}
		if q.evaluator, err = newFilter(q.filter, filterType); err != nil {
			return q, statusError(http.StatusBadRequest, "Failed to create filter: %v", err)
		}
	}
	q.values = v
	q.tags = sortedUnique(v["tag"])
	q.nodeMeta = sortedUnique(v["node-meta"])
	q.near = v.Get("near")
	return q, nil
}

// boolParam returns a boolean parameter. A parameter without a value, as in ?passing, is true.
func boolParam(v url.Values, name string) (bool, error) {
	if v.Get(name) == "" {
		return v.Has(name), nil
	}
	on, err := strconv.ParseBool(v.Get(name))
	if err != nil {
		return false, statusError(http.StatusBadRequest, "Invalid value for ?%s", name)
	}
	return on, nil
}

func sortedUnique(in []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(in)))
}

// waitTime returns how long a blocking query waits for a change, including jitter.
func (q query) waitTime() time.Duration {
	d := q.wait
	if d == 0 {
		d = defaultWait
	}
	d = min(d, maxWait)
	return d + rand.N(d/jitterDivisor+1)
}

// cacheKey returns a key that is equal for requests with the same response. It does not depend
// on ?index and ?wait.
func (q query) cacheKey(path string) string {
	return fmt.Sprintf("%s %t %q %q %q %q", path, q.passing, q.tags, q.nodeMeta, q.near, q.filter)
}

// matchesNodeMeta reports whether n has all tags that ?node-meta asks for.
func (q query) matchesNodeMeta(n Node) bool {
	for _, kv := range q.nodeMeta {
		k, want, _ := strings.Cut(kv, ":")
		if got, ok := n.Tags[k]; !ok || got != want {
			return false
		}
	}
	return true
}

// matchesFilter reports whether ?filter matches item, which has the type of route.filterType.
func (q query) matchesFilter(item any) bool {
	if q.evaluator == nil {
		return true
	}
	ok, err := q.evaluator.Evaluate(item)
	return ok && err == nil
}

// matchesTags reports whether tags has all of q's tags. Like Consul it ignores case.
func (q query) matchesTags(tags []string) bool {
	for _, want := range q.tags {
		if !slices.ContainsFunc(tags, func(t string) bool { return strings.EqualFold(t, want) }) {
			return false
		}
	}
	return true
}
