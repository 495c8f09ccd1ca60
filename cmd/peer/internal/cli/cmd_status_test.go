package cli

import (
	"strings"
	"testing"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/output"
)

func TestStatusDoesNotCallAPausedRedisDown(t *testing.T) {
	var s api.Status
	s.Locks.Backend = api.LockBackend{Kind: api.BackendRedis, Addr: "db:6379", MajorityOf: 3, PausedMS: 9000}
	s.Elections.Known = 1
	s.Expected.Unknown = &api.Unknown{}
	var table output.Table
	drawStatus(&table, s, false)
	var out strings.Builder
	if err := table.Write(&out, false); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"redis db:6379 has a new primary; needs a majority of 3 servers", "until the pause ends"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("the status lacks %q:\n%s", want, &out)
		}
	}
}
