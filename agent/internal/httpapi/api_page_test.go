package httpapi_test

import (
	"net/http"
	"testing"

	"github.com/peerhq/peer/agent/internal/web"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

func TestPageIgnoresUnknownParameters(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		e := startServer(t, newFakeAgent())
		const query = "?utm_source=x&filter=zone&ref=a;b%zz"
		for path, want := range map[string]int{"/" + query: http.StatusOK, "/?span=soon&utm_source=x": http.StatusBadRequest} {
			if got := e.get(path).code; got != want {
				t.Errorf("GET %s = %d, want %d", path, got, want)
			}
		}
		if got := decode[web.View](t, e.get("/page.json"+query)).Filter; got != "zone" {
			t.Errorf("the filter of /page.json%s = %q, want zone", query, got)
		}
	})
}
