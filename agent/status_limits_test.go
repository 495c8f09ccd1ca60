package agent_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/peerhq/peer/agent/api"
)

func TestReachedLimitIsReported(t *testing.T) {
	a := start(t, nil)
	warned := func() bool {
		return slices.ContainsFunc(a.Status(t.Context()).Warnings, func(w api.Warning) bool {
			return w.Code == "limit_reached" && strings.Contains(w.Text, "streams")
		})
	}
	if warned() {
		t.Error("an idle agent warns about a limit")
	}
	for status := http.StatusOK; status == http.StatusOK; {
		resp, err := http.Get("http://" + a.HTTPAddr() + "/v1/events")
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		status = resp.StatusCode
	}
	if !warned() {
		t.Error("Status has no limit warning after a request was rejected at the limit, want a warning")
	}
	if want := `peer_limit_reached_total{limit="streams"} 1`; !slices.Contains(scrapeMetrics(t, a), want) {
		t.Errorf("the metrics lack %s", want)
	}
}
