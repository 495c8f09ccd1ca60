package profiler

import (
	"io"
	"mime"
	"net/http"
	"net/http/httptest"
	"runtime/pprof"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/pprof/profile"
)

func get(target string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	name, _, _ := strings.Cut(target, "?")
	Serve(w, httptest.NewRequest(http.MethodGet, "/"+target, nil), name)
	return w
}

func TestEachProfileIsServedInItsFormat(t *testing.T) {
	const gzip = "\x1f\x8b"
	for _, tt := range []struct {
		target         string
		status         int
		filename, body string
	}{
		{"", 200, "", `href="heap?debug=1"`},
		{"heap?gc=1", 200, "heap", gzip},
		{"heap?seconds=0.01", 200, "heap-delta", gzip},
		{"goroutine?debug=2", 200, "", t.Name()},
		{"profile?seconds=0.01", 200, "profile", gzip},
		{"trace?seconds=0.01", 200, "trace", "go 1."},
		{"symbol", 200, "", "num_symbols"},
		{"cmdline", 404, "", "no such profile"},
		{"heap?seconds=1m", 400, "", "positive"},
		{"heap?seconds=1&debug=1", 400, "", "debug"},
	} {
		got := get(tt.target)
		_, params, _ := mime.ParseMediaType(got.Header().Get("Content-Disposition"))
		if got.Code != tt.status || params["filename"] != tt.filename || !strings.Contains(got.Body.String(), tt.body) {
			t.Errorf("GET %s = %d %q %.60q, want %d %q with %q", tt.target, got.Code, params["filename"], got.Body, tt.status, tt.filename, tt.body)
		}
	}
}

func TestConcurrentCPUProfileIsRefused(t *testing.T) {
	if pprof.StartCPUProfile(io.Discard) == nil {
		defer pprof.StopCPUProfile()
	}
	if got := get("profile"); got.Code != 500 || got.Header().Get("Content-Disposition") != "" {
		t.Errorf("GET profile = %d %v, want 500 and no download", got.Code, got.Header())
	}
}

var widgets = pprof.NewProfile("widgets")

func TestDeltaCountsOnlyTheRequestedPeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		add := func(n int) {
			for range n {
				widgets.Add(new(int), 0)
			}
		}
		add(5)
		time.AfterFunc(time.Second, func() { add(3) })
		delta, err := profile.Parse(get("widgets?seconds=40").Body)
		if err != nil {
			t.Fatal(err)
		}
		var sum int64
		for _, sample := range delta.Sample {
			sum += sample.Value[0]
		}
		if length := time.Duration(delta.DurationNanos); sum != 3 || length != 40*time.Second {
			t.Errorf("the delta has %d widgets in %v, want 3 in 40s", sum, length)
		}
	})
}
