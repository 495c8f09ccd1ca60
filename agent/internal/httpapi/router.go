package httpapi

import (
	"net/http"
	"net/url"
	"path"
	"regexp"
	"strings"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/access"
	"github.com/peerhq/peer/agent/internal/httpserver"
	"github.com/peerhq/peer/internal/app/jobs/declared"
	"github.com/peerhq/peer/internal/base/spell"
)

// A router finds the route of a request and calls its handler.
type router struct {
	mux         *http.ServeMux
	levels      map[string]access.Level // required access level, by route pattern
	suggestions []string                // GET paths without variables, suggested for a misspelt path
	consulAddr  string                  // where Consul's API is served; empty if it is not
}

func newRouter(routes []route, consulAddr string) *router {
	ro := &router{mux: http.NewServeMux(), levels: map[string]access.Level{}, consulAddr: consulAddr}
	for _, rt := range routes {
		ro.mux.Handle(rt.pattern, rt)
		ro.levels[rt.pattern] = rt.level
		// Only GET paths are suggested: a typo must not lead to /v1/leave.
		if method, p, _ := strings.Cut(rt.pattern, " "); method == http.MethodGet && !strings.Contains(p, "{") {
			ro.suggestions = append(ro.suggestions, p)
		}
	}
	return ro
}

// routeOf returns the access level and limits of r's route. It implements httpserver.API.Route.
func (ro *router) routeOf(r *http.Request) httpserver.Route {
	escapeNameSegments(r.URL)
	_, pattern := ro.mux.Handler(r)
	rt := httpserver.Route{
		Pattern: pattern, Level: ro.levels[pattern], Streaming: pattern == eventsRoute,
		// Clients long-poll logsRoute for new log lines. Logging those requests would add a line
		// each time, and so wake the next poll, in an endless loop.
		Unlogged: pattern == logsRoute,
	}
	if !isCleanPath(r.URL) {
		rt.Level = min(rt.Level, access.Read) // the request will get a 404
	}
	switch pattern {
	case answerRoute:
		rt.MaxBody = maxAnswerBody
	case alertLogRoute:
		rt.MaxBody = maxAlertLogBody
	}
	if pattern == declareRoute {
		rt.MaxBody = declared.MaxSize
	}
	return rt
}

// isCleanPath reports whether the mux would serve the path of u without a redirect.
func isCleanPath(u *url.URL) bool {
	escaped := u.EscapedPath()
	c := path.Clean("/" + escaped)
	return c == escaped || c+"/" == escaped
}

// ServeHTTP dispatches r to its route, or responds with a 404 or 405 problem document.
func (ro *router) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h, pattern := ro.mux.Handler(r)
	if pattern != "" && isCleanPath(r.URL) {
		ro.mux.ServeHTTP(w, r)
		return
	}
	// The mux would answer in plain text, or redirect to the cleaned path, which
	// loses the body of a POST. Only its Allow header is used here.
	probe := headerRecorder{http.Header{}}
	h.ServeHTTP(probe, r)
	if allow := probe.h.Get("Allow"); allow != "" {
		w.Header().Set("Allow", allow)
		writeProblem(w, api.KindNoMethod.Problem(
			r.Method+" is not allowed for "+r.URL.Path, "use "+allow))
		return
	}
	writeProblem(w, api.KindNotFound.Problem("there is no "+truncatedPath(r.URL), ro.fixForUnknownPath(r.URL.Path)))
}

// consulPath matches the paths that clients of Consul ask for.
var consulPath = regexp.MustCompile(`^/v1/((agent|catalog|health|kv|session)/|status/(leader|peers)$)`)

// fixForUnknownPath returns the advice for a client that has asked for a path without a route.
func (ro *router) fixForUnknownPath(p string) string {
	if consulPath.MatchString(p) {
		where := "start the agent with --consul 127.0.0.1:8500, and send the request there"
		if ro.consulAddr != "" {
			where = "send the request to " + ro.consulAddr + ", the address in --consul"
		}
		return "Consul's API has a port of its own: " + where + "; `peer help consul` lists the paths that peer supports"
	}
	if near := spell.Nearest(p, ro.suggestions); near != "" {
		return "did you mean " + near + "?"
	}
	return "see /openapi.json for all paths"
}

// slashPlaceholder stands in for the resource name "/" during routing, because the mux treats
// the segment %2F as the end of a path. No real name contains a NUL byte.
const slashPlaceholder = "\x00/"

// namedResourcePath matches the paths whose third segment is the name of a resource.
var namedResourcePath = regexp.MustCompile(`^/v1/(locks|services|members|elections|shards|history|jobs|suspensions|alerts)/`)

// escapeNameSegments escapes the segments ".", ".." and "%2F" in a path that matches
// namedResourcePath, where they are resource names. Not all clients escape dots, and the mux would
// resolve unescaped ones as relative path elements.
func escapeNameSegments(u *url.URL) {
	escaped := u.EscapedPath()
	if !strings.ContainsAny(escaped, ".%") || !namedResourcePath.MatchString(escaped) {
		return
	}
	segments := strings.Split(escaped, "/")
	for i, s := range segments {
		switch s {
		case ".", "..":
			segments[i] = api.PathSegment(s)
		case "%2F", "%2f":
			segments[i] = url.PathEscape(slashPlaceholder)
		}
	}
	raw := strings.Join(segments, "/")
	if path, err := url.PathUnescape(raw); err == nil {
		u.Path = path
		u.RawPath = raw
	}
}

// truncatedPath returns the escaped path of u, shortened for use in an error message.
func truncatedPath(u *url.URL) string {
	p := u.EscapedPath()
	if len(p) > 200 {
		p = p[:200] + "…"
	}
	return p
}

// headerRecorder is a ResponseWriter that records the headers and discards the rest.
type headerRecorder struct{ h http.Header }

func (w headerRecorder) Header() http.Header         { return w.h }
func (w headerRecorder) Write(b []byte) (int, error) { return len(b), nil }
func (w headerRecorder) WriteHeader(int)             {}
