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

// statusRows returns the text of the rows of `peer status`, by label.
func statusRows(s api.Status) map[string]string {
	var table output.Table
	drawStatus(&table, s, false)
	rows := map[string]string{}
	for _, line := range table.Lines() {
		label, text, _ := strings.Cut(line.Text, " ")
		rows[label] = strings.TrimSpace(text)
	}
	return rows
}

func TestCommandsShowEachStateOfRedis(t *testing.T) {
	const held = "1 held here, 0 waiting"
	for _, c := range []struct {
		state             string
		backend           api.LockBackend
		locks, until, top string
		outage            bool
	}{
		{"none", api.LockBackend{Kind: api.BackendNone}, "no Redis configured", "Redis responds", "no locks", false},
		{"connecting", api.LockBackend{Kind: api.BackendRedis, Addr: "db:6379"}, "redis db:6379 is down: not reached yet; " + held, "Redis responds", "locks: " + held, true},
		{"up", api.LockBackend{Kind: api.BackendRedis, Addr: "db:6379", Up: true}, "redis db:6379, -; " + held, "Redis responds", "locks: " + held, false},
		{"paused", api.LockBackend{Kind: api.BackendRedis, Addr: "db:6379", LastError: "new primary", PausedMS: 9000}, "redis db:6379 has a new primary; " + held, "the pause ends", "locks: " + held, true},
		{"down", api.LockBackend{Kind: api.BackendRedis, Addr: "db:6379", LastError: "refused"}, "redis db:6379 is down: refused; " + held, "Redis responds", "locks: " + held, true},
	} {
		var s api.Status
		s.Locks = api.StatusLocks{Backend: c.backend, Host: &api.HostLocks{Held: 1}}
		s.Elections.Known = 1
		s.Expected.Unknown = &api.Unknown{}
		rows := statusRows(s)
		if rows["locks"] != c.locks {
			t.Errorf("%s: the locks row = %q, want %q", c.state, rows["locks"], c.locks)
		}
		if want := "1 known; cannot check for stalls until " + c.until; rows["elections"] != want {
			t.Errorf("%s: the elections row = %q, want %q", c.state, rows["elections"], want)
		}
		if got := topLocks(s.Locks); got != c.top {
			t.Errorf("%s: peer top shows %q, want %q", c.state, got, c.top)
		}
		if got := isRedisOutage(c.backend, api.ShardSet{}, api.ShardHost{}); got != c.outage {
			t.Errorf("%s: isRedisOutage = %v, want %v", c.state, got, c.outage)
		}
	}
}
