// Package profiler serves Go's runtime profiles in the form that `go tool pprof` expects. It stands
// in for net/http/pprof, whose mere import publishes the profiles on a program's default ServeMux.
package profiler

import (
	"bytes"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/url"
	"runtime"
	"runtime/pprof"
	"runtime/trace"
	"strconv"
	"time"

	"github.com/google/pprof/profile"

	"github.com/peerhq/peer/agent/internal/httpserver"
	"github.com/peerhq/peer/internal/base/retry"
)

// Serve responds with the named profile, or with a list of all profiles if name is empty.
func Serve(w http.ResponseWriter, r *http.Request, name string) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	switch p := pprof.Lookup(name); {
	case name == "":
		serveIndex(w)
	case name == "profile":
		recording{name, 30 * time.Second, pprof.StartCPUProfile, pprof.StopCPUProfile}.serve(w, r)
	case name == "trace":
		recording{name, time.Second, trace.Start, trace.Stop}.serve(w, r)
	case name == "symbol": // the route accepts no addresses to look up, and profiles include their symbols
		fmt.Fprintln(w, "num_symbols: 1")
	case p == nil:
		fail(w, http.StatusNotFound, "no such profile; /debug/pprof/ lists them")
	case r.FormValue("seconds") != "":
		serveDelta(w, r, p)
	default:
		serveSnapshot(w, r, p)
	}
}

func serveIndex(w http.ResponseWriter) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	fmt.Fprintln(w, `<!doctype html><title>Profiles</title><ul><li><a href="profile">profile</a><li><a href="trace">trace</a>`)
	for _, p := range pprof.Profiles() {
		fmt.Fprintf(w, "<li><a href=\"%s?debug=1\">%s</a> (%d)\n", url.PathEscape(p.Name()), html.EscapeString(p.Name()), p.Count())
	}
	fmt.Fprintln(w, "</ul>")
}

// A recording is a profile that the runtime collects only between a start and a stop.
type recording struct {
	name          string
	defaultLength time.Duration
	start         func(io.Writer) error
	stop          func()
}

func (rec recording) serve(w http.ResponseWriter, r *http.Request) {
	length := requestedLength(r)
	if length <= 0 {
		length = rec.defaultLength
	}
	extendDeadline(w, length)
	markDownload(w, rec.name)
	if err := rec.start(w); err != nil {
		fail(w, http.StatusInternalServerError, err.Error())
		return
	}
	defer rec.stop()
	retry.Sleep(r.Context(), length)
}

func serveSnapshot(w http.ResponseWriter, r *http.Request, p *pprof.Profile) {
	if p.Name() == "heap" && intParam(r, "gc") > 0 {
		runtime.GC()
	}
	debug := intParam(r, "debug")
	if debug == 0 {
		markDownload(w, p.Name())
	}
	_ = p.WriteTo(w, debug) // fails only if the client has gone
}

// serveDelta responds with the change in p over the requested time.
func serveDelta(w http.ResponseWriter, r *http.Request, p *pprof.Profile) {
	length := requestedLength(r)
	if length <= 0 || intParam(r, "debug") != 0 {
		fail(w, http.StatusBadRequest, "seconds must be a positive number, and cannot be combined with debug")
		return
	}
	extendDeadline(w, length)
	var before, after bytes.Buffer
	_ = p.WriteTo(&before, 0) // a Buffer accepts every write
	if !retry.Sleep(r.Context(), length) {
		fail(w, http.StatusInternalServerError, "the request was cancelled")
		return
	}
	_ = p.WriteTo(&after, 0)
	delta, err := subtract(&after, &before)
	if err != nil {
		fail(w, http.StatusInternalServerError, "failed to compare the profiles: "+err.Error())
		return
	}
	markDownload(w, p.Name()+"-delta")
	_ = delta.Write(w) // fails only if the client has gone
}

func subtract(after, before io.Reader) (*profile.Profile, error) {
	end, err := profile.Parse(after)
	if err != nil {
		return nil, err
	}
	base, err := profile.Parse(before)
	if err != nil {
		return nil, err
	}
	base.Scale(-1)
	delta, err := profile.Merge([]*profile.Profile{end, base})
	if err != nil {
		return nil, err
	}
	delta.TimeNanos = end.TimeNanos
	delta.DurationNanos = end.TimeNanos - base.TimeNanos
	return delta, nil
}

// requestedLength returns the parameter seconds, or 0 if it is not a number.
func requestedLength(r *http.Request) time.Duration {
	seconds, _ := strconv.ParseFloat(r.FormValue("seconds"), 64)
	return time.Duration(seconds * float64(time.Second))
}

// intParam returns the named parameter, or 0 if it is not an integer.
func intParam(r *http.Request, name string) int {
	n, _ := strconv.Atoi(r.FormValue(name))
	return n
}

func extendDeadline(w http.ResponseWriter, by time.Duration) {
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(by).Add(httpserver.WriteTimeout))
}

func markDownload(w http.ResponseWriter, filename string) {
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Content-Disposition", "attachment; filename="+strconv.Quote(filename))
}

func fail(w http.ResponseWriter, status int, reason string) {
	w.Header().Del("Content-Disposition")
	w.Header().Set("X-Go-Pprof", "1") // makes `go tool pprof` print the reason
	http.Error(w, reason, status)
}
