package api_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/peerhq/peer/agent/api"
)

// A v0.6.0 agent rejects the schedule and stop_cause fields, but must still receive the deadline.
func TestRecordRunOmitsNewFieldsForOldAgent(t *testing.T) {
	var recorded atomic.Int64
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var report api.RunReport
		_ = json.NewDecoder(r.Body).Decode(&report)
		if report.Schedule != "" || report.StopCause != "" {
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(http.StatusBadRequest)
			_ = json.NewEncoder(w).Encode(api.KindBadRequest.Problem(`the body does not parse: unknown field "schedule"`, ""))
			return
		}
		recorded.Store(report.ExpectMS)
	}))
	defer s.Close()
	c, err := api.NewClient(s.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for _, report := range []api.RunReport{{ExpectMS: 1000, Schedule: "{}"}, {ExpectMS: 2000, StopCause: api.StopSignal}} {
		err = c.RecordRun(t.Context(), "nightly", report)
		if err != nil || recorded.Load() != report.ExpectMS {
			t.Errorf("RecordRun sent expect_ms %d and returned %v, want %d and nil", recorded.Load(), err, report.ExpectMS)
		}
	}
}
