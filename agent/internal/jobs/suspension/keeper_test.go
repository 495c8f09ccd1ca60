package suspension

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent/internal/sidefile"
	"github.com/peerhq/peer/lockclient"
)

// Redis is empty, so only the file has the suspension.
func TestFileOfVersion1IsPutBackAndStoredAsVersion2(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "suspensions.json")
	const record = `{"name":"backup","stamp":1799464319151,"reason":"disks","by":"root on a","since":"2027-01-09T03:11:59.151Z"}`
	version1 := fmt.Sprintf(`{"schema":"peer.suspensions/v1","value":{"keyspace":"db/0/peer:","checked":%q,"records":[%s]}}`,
		time.Now().UTC().Format(time.RFC3339), record)
	if err := os.WriteFile(path, []byte(version1), 0o600); err != nil {
		t.Fatal(err)
	}
	redis := miniredis.RunT(t)
	locks, err := lockclient.Start(lockclient.Config{URL: "redis://" + redis.Addr()})
	if err != nil {
		t.Fatal(err)
	}
	defer locks.Close()
	k := Start(Config{
		Locks: locks, Keyspace: "db/0/peer:", Node: "a", IsAgreed: func() bool { return true },
		File: sidefile.Config{Dir: dir, Logger: hclog.NewNullLogger()},
	})
	_, err = k.Sync(t.Context())
	k.Stop()
	if got := redis.HGet("peer:suspensions:{v1}:records", "backup"); err != nil || got != "1799464319151 "+record {
		t.Errorf("after Sync (error: %v), Redis has %q, want the file's record", err, got)
	}
	written, _ := os.ReadFile(path)
	for _, want := range []string{`"schema":"peer.suspensions/v1"`, `"version":2`, `"node":"a"`, record} {
		if !strings.Contains(string(written), want) {
			t.Errorf("the file lacks %s: %s", want, written)
		}
	}
}
