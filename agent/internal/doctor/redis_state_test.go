package doctor

import (
	"encoding/json"
	"slices"
	"testing"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/base/warning"
)

func TestDoctorJudgesEachStateOfRedis(t *testing.T) {
	self, err := cluster.Start(cluster.Config{Name: "a", Bind: "127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = self.Close() })
	dr := New(Config{Name: "a", Cluster: self})
	for _, c := range []struct {
		state        string
		backend      api.LockBackend
		blamesMember bool
	}{
		{"none", api.LockBackend{Kind: api.BackendNone}, false},
		{"connecting", api.LockBackend{Kind: api.BackendRedis, Addr: "db:6379"}, false},
		{"up", api.LockBackend{Kind: api.BackendRedis, Addr: "db:6379", Up: true}, false},
		{"paused", api.LockBackend{Kind: api.BackendRedis, Addr: "db:6379", LastError: "new primary", PausedMS: 9000}, false},
		{"down", api.LockBackend{Kind: api.BackendRedis, Addr: "db:6379", LastError: "refused"}, true},
	} {
		s := api.Status{Schema: api.SchemaStatus, Locks: api.StatusLocks{Backend: c.backend}}
		report, err := json.Marshal(s)
		if err != nil {
			t.Fatal(err)
		}
		d := &diagnosis{}
		dr.checkConnectivity(d, api.Status{}, cluster.Reach{
			Member: cluster.Member{Name: "b", State: cluster.Alive}, Report: report,
			Asked: true, Answered: true, ToTCP: true, FromTCP: true, ToUDP: true, FromUDP: true, Long: true,
		}, clockOffset{})
		blamed := slices.ContainsFunc(d.Findings, func(f api.Finding) bool { return f.Code == warning.RedisThere })
		if blamed != c.blamesMember {
			t.Errorf("%s: findings = %+v, want %s among them: %v", c.state, d.Findings, warning.RedisThere, c.blamesMember)
		}
	}
}
