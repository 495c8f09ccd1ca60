package api_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/peerhq/peer/agent/api"
)

// A server announces itself once it is listening. If it crashes, it leaves the rotation at once.
func ExampleClient_Announce() {
	client, stop := newClient()
	defer stop()
	ctx := context.Background()

	announcement, err := client.Announce(ctx, "shop", api.Registration{Port: 8000})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer announcement.Close()

	next, err := client.Next(ctx, api.NextQuery{Service: "shop"})
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(next.Peers[0].ID)
	// Output: shop-8000
}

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
