package registry

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/checks"
)

// A check's ExpireAfter survives a restart, and applies only to that check.
func TestExpirySettingAppliesPerCheckAndSurvivesRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := newDisk()
		r := openRegistry(t, disk)
		s := FromAPI("web", api.Registration{Port: 80})
		s.Checks = []checks.Spec{{ID: "db", TTL: time.Hour}, {ID: "alive", TTL: time.Hour, ExpireAfter: time.Minute}}
		if err := r.Update(t.Context(), "web", func(*Service) (Service, error) { return s, nil }); err != nil {
			t.Fatal(err)
		}
		r.Stop()
		r = openRegistry(t, disk)
		if err := r.ReportCheckAt(t.Context(), "web", 1, api.PassRequest{}); err != nil {
			t.Fatal(err)
		}
		for _, step := range []struct {
			wait time.Duration
			want bool
		}{{time.Hour + 59*time.Second, true}, {2 * time.Second, false}} {
			time.Sleep(step.wait)
			if _, got := r.Service("web"); got != step.want {
				t.Errorf("after a further %v: service web is registered = %t, want %t", step.wait, got, step.want)
			}
		}
	})
}
