package api_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/peerhq/peer/agent/api"
)

func TestAnnounceAtOldAgent(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(http.StatusNotFound)
		_ = json.NewEncoder(w).Encode(api.KindNotFound.Problem("there is no "+r.URL.Path, ""))
	}))
	defer server.Close()
	client, err := api.NewClient(server.URL)
	if err != nil {
		t.Fatal(err)
	}
	_, err = client.Announce(t.Context(), "web", api.Registration{Port: 80})
	if err == nil || !strings.Contains(err.Error(), "too old for Announce") {
		t.Errorf("got %v", err)
	}
}
