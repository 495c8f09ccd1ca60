package api_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/peerhq/peer/agent/api"
)

// A v0.3.0 agent rejects the resumable field. The client retries without it and gets an ordinary
// lock.
func TestResumableLockFallsBackToPlainLockOnOldAgent(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if strings.Contains(string(body), "resumable") {
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(http.StatusBadRequest)
			_ = json.NewEncoder(w).Encode(api.KindBadRequest.Problem(`the body does not parse: unknown field "resumable"`, ""))
			return
		}
		fmt.Fprintln(w, `{"type":"acquired","fence":7,"lease":"abc","expires_in_ms":3600000}`)
	}))
	defer s.Close()
	c, err := api.NewClient(s.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	o := api.LockOptions{Resumable: true}
	if l, err := c.Acquire(t.Context(), "demo", o); err != nil || l.Fence != 7 || l.Resumable {
		t.Errorf("Acquire = %+v, %v; want a non-resumable lease with fence 7", l, err)
	}
	var got []string
	for e, err := range c.Hold(t.Context(), "demo", o) {
		got = append(got, fmt.Sprintf("%s %t", e.Type, err != nil))
	}
	if want := "acquired false, true"; strings.Join(got, ",") != want {
		t.Errorf("Hold yielded %q, want the grant, then an error when the response ends", got)
	}
}
