package httpapi

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestAcceptHeaderWeightsAreRespected(t *testing.T) {
	for accept, want := range map[string]bool{
		"":                                    false,
		"*/*":                                 false,
		"text/html":                           false,
		"application/x-ndjson":                true,
		"Application/X-NDJSON; charset=utf-8": true,
		"application/x-ndjson, text/event-stream":             true,
		"text/event-stream, application/x-ndjson":             false,
		"application/x-ndjson;q=0, text/event-stream":         false,
		"application/x-ndjson;q=0":                            false,
		"application/x-ndjson; q=0.000, */*":                  false,
		"application/x-ndjson;q=0.5, */*":                     true,
		"text/event-stream;q=0.1, application/x-ndjson;q=0.2": true,
		"text/event-stream;q=0, */*":                          true,
		"*/*, application/x-ndjson":                           true,
		"application/*":                                       true,
		"text/html, *; q=.2, */*; q=.2":                       false, // Java's default
		"text/event-stream;q=0.5\napplication/x-ndjson":       true,  // two header lines
	} {
		r := &request{Request: httptest.NewRequest(http.MethodGet, "/", nil), w: httptest.NewRecorder()}
		r.Header["Accept"] = strings.Split(accept, "\n")
		if got := r.prefers([]string{typeNDJSON}, typeSSE); got != want {
			t.Errorf("Accept %q: prefers NDJSON = %v, want %v", accept, got, want)
		}
	}
}
