package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/agent/api"
)

func TestTopPausesTwentyTimesAsLongAsAScanOfRedisTook(t *testing.T) {
	for scan, want := range map[time.Duration]struct {
		scans int32
		note  string
	}{
		10 * time.Millisecond: {30, ""},
		time.Second:           {2, "read 10s ago; scanning Redis is slow, so the next update is in 10s"},
	} {
		synctest.Test(t, func(t *testing.T) {
			var scans, statuses atomic.Int32
			agent := httptest.NewTestServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path != "/v1/locks" {
					statuses.Add(1)
					fmt.Fprintf(w, `{"schema":%q}`, api.SchemaStatus)
					return
				}
				scans.Add(1)
				time.Sleep(scan)
				fmt.Fprintf(w, `{"schema":%q,"locks":[{"name":"deploy"}]}`, api.SchemaLocks)
			}))
			dial := agent.Client().Transport.(*http.Transport).DialContext
			c, err := api.NewClient("agent.test:80", api.WithDialer(dial))
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			const locksTab, refreshes = 3, 30
			s := snapshot{tab: locksTab}
			for range refreshes {
				s.fetch(t.Context(), c, "")
				if rows := fmt.Sprint(s.rows(200)); strings.Count(rows, "deploy") != 1 {
					t.Fatalf("the rows are %s, want the lock deploy once (error: %v)", rows, s.err)
				}
				time.Sleep(topRefreshInterval)
			}
			if scans.Load() != want.scans || statuses.Load() != refreshes || s.ageNote() != want.note {
				t.Errorf("with scans of %v: %d scans, %d statuses and the note %q, want %d, %d and %q",
					scan, scans.Load(), statuses.Load(), s.ageNote(), want.scans, refreshes, want.note)
			}
		})
	}
}
