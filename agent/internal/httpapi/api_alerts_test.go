package httpapi_test

import (
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/peerhq/peer/agent/internal/access"
	"github.com/peerhq/peer/agent/internal/httpapi"
	"github.com/peerhq/peer/agent/internal/httpserver"
)

// A body is buffered before its request is authorized, so other users must not get the operators' limit.
func TestOnlyAnOperatorMaySendALargeAlertLog(t *testing.T) {
	s, err := httpapi.Start(httpserver.Config{TCP: newMemListener()}, toAgent(newFakeAgent()))
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close(t.Context())
	body := `{"fence":1,"log":{"id":"` + strings.Repeat("x", 1<<20) + `"}}`
	for uid, isTooLarge := range map[int]bool{0: false, max(os.Geteuid(), 0) + 1: true} {
		r := httptest.NewRequest(http.MethodPut, "http://localhost/v1/alerts/ops", strings.NewReader(body))
		r.Header.Set("Content-Type", "application/json")
		w := httptest.NewRecorder()
		s.ServeAs(w, r, access.Caller{HasUID: true, UID: uid}, true)
		if (w.Code == http.StatusRequestEntityTooLarge) != isTooLarge || (w.Code < 300) == isTooLarge {
			t.Errorf("uid %d got %d %s; want it refused as too large: %v", uid, w.Code, w.Body, isTooLarge)
		}
	}
}
