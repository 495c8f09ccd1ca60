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
)

const (
	defaultWait = 5 * time.Minute
	maxWait     = 10 * time.Minute
	// jitterDivisor limits the random part that is added to a wait: wait/jitter, as in Consul.
	jitterDivisor = 16
)

// query has a request's parameters. Those for consistency and formatting, and unknown
// ones, are ignored, as Consul does.
type query struct {
	name      string // at the end of the path
	values    url.Values
	index     uint64
	wait      time.Duration
	passing   bool
	tags      []string // an instance must have all of them; sorted
	nodeMeta  []string // KEY:VALUE, a node must have all of them; sorted
	near      string
	filter    string           // an expression, or ""
	evaluator *bexpr.Evaluator // go-bexpr must have Consul's version: later ones treat lists differently
}

// unsupportedParams parameters change the meaning of an answer, and are refused.
var unsupportedParams = []string{"peer", "sg", "next-token", "kind"}

// parseQuery parses the parameters of r. item has the type that a filter applies to.
func parseQuery(r *http.Request, datacenter string, filterType any) (query, error) {
	var q query
	v, err := url.ParseQuery(strings.ReplaceAll(r.URL.RawQuery, ";", "%3B")) // scripts leave it unescaped in a note
	if err != nil {
		return q, statusError(http.StatusBadRequest, "Invalid query: %v", err)
	}
	for _, name := range unsupportedParams {
		if v.Get(name) != "" {
			return q, statusError(http.StatusBadRequest, "Invalid query: peer does not know %q; leave it out", name)
		}
	}
	for _, name := range []string{"ns", "partition"} {
		if s := v.Get(name); s != "" && s != "default" {
			return q, statusError(http.StatusBadRequest, "Invalid query: %s %q: there is only the default one", name, s)
		}
	}
	if dc := v.Get("dc"); dc != "" && dc != datacenter {
		return q, statusError(http.StatusInternalServerError, "No path to datacenter: %q; this one is %q", dc, datacenter)
	}
	if s := v.Get("index"); s != "" {
		if q.index, err = strconv.ParseUint(s, 10, 64); err != nil {
			return q, statusError(http.StatusBadRequest, "Invalid index")
		}
	}
	if s := v.Get("wait"); s != "" {
		if q.wait, err = time.ParseDuration(s); err != nil || q.wait < 0 {
			return q, statusError(http.StatusBadRequest, "Invalid wait time")
		}
	}
	if q.passing, err = boolParam(v, "passing"); err != nil {
		return q, err
	}
	if q.filter = v.Get("filter"); q.filter != "" {
		if filterType == nil {
			return q, statusError(http.StatusBadRequest, "Invalid query: there is nothing to filter at %s", r.URL.Path)
		}
		if q.evaluator, err = newFilter(q.filter, filterType); err != nil {
			return q, statusError(http.StatusBadRequest, "Failed to create filter: %v", err)
		}
	}
	q.values, q.tags, q.nodeMeta, q.near = v, sortedUnique(v["tag"]), sortedUnique(v["node-meta"]), v.Get("near")
	return q, nil
}

// boolParam returns the value of a parameter that is true also without a value.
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

// waitTime returns how long to wait for a change.
func (q query) waitTime() time.Duration {
	d := q.wait
	if d == 0 {
		d = defaultWait
	}
	d = min(d, maxWait)
	return d + rand.N(d/jitterDivisor+1)
}

// cacheKey identifies the answer to q at path. It does not depend on index and wait.
func (q query) cacheKey(path string) string {
	return fmt.Sprintf("%s %t %q %q %q %q", path, q.passing, q.tags, q.nodeMeta, q.near, q.filter)
}

// matchesNodeMeta reports whether n has q's node-meta.
func (q query) matchesNodeMeta(n Node) bool {
	for _, kv := range q.nodeMeta {
		k, want, _ := strings.Cut(kv, ":")
		if got, ok := n.Tags[k]; !ok || got != want {
			return false
		}
	}
	return true
}

// matchesFilter reports whether q's filter matches item, which has the type of route.item.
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
