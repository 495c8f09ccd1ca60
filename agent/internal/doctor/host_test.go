package doctor

import (
	"fmt"
	"net"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/base/warning"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
)

func TestSettingsOKNoteIsOmittedAfterAWarning(t *testing.T) {
	for _, warnings := range [][]string{nil, {"a stray file"}} {
		d := DiagnoseHost(t.Context(), Settings{Gossip: cluster.Config{Bind: "127.0.0.1:0"}, Warnings: warnings})
		praised := slices.ContainsFunc(d.Notes, func(n api.Note) bool { return n.Text == settingsOKNote })
		if praised != (warnings == nil) {
			t.Errorf("DiagnoseHost findings = %v, notes = %v; want settingsOKNote exactly when the settings have no warnings", d.Findings, d.Notes)
		}
	}
}

func TestIgnoredCAFileIsNoted(t *testing.T) {
	for query, want := range map[string]bool{"": false, "?skip_verify=false": false, "?db=1&skip_verify=1": true} {
		// The file is missing, so nothing is dialled.
		d := DiagnoseHost(t.Context(), Settings{
			Gossip: cluster.Config{Bind: "127.0.0.1:0"},
			Redis:  lockclient.Config{URL: "rediss://127.0.0.1:1" + query, CAFile: filepath.Join(t.TempDir(), "ca.pem")},
		})
		noted := slices.ContainsFunc(d.Notes, func(n api.Note) bool { return strings.Contains(n.Text, "remove skip_verify") })
		if noted != want {
			t.Errorf(`Redis URL query %q: doctor notes = %v; want (a note says "remove skip_verify") = %v`, query, d.Notes, want)
		}
	}
}

// If Redis could lose locks in a crash, the doctor adds a note rather than a finding or a warning.
func TestMissingPersistenceIsNoted(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	for _, tt := range []struct {
		appendOnly string
		allowsTwo  bool
		quiet      time.Duration
		want       bool
	}{{"no", true, 0, true}, {"yes", true, 0, false}, {"no", true, time.Millisecond, false}, {"no", false, 0, false}} {
		redis := testredis.Start(t, "--appendonly", tt.appendOnly)
		var d *diagnosis
		testenv.Eventually(t, "Redis has no problems", func() bool {
			d = new(diagnosis)
			d.checkRedis(t.Context(), lockclient.Config{URL: "redis://" + redis.Addr(), AllowTwoHolders: tt.allowsTwo, QuietAfterStart: tt.quiet})
			return len(d.Findings) == 0
		})
		noted := slices.ContainsFunc(d.Notes, func(n api.Note) bool { return strings.Contains(n.Text, "append-only") && !n.Warning })
		if noted != tt.want {
			t.Errorf(`case %+v: doctor notes = %v; want (a note mentions "append-only") = %v`, tt, d.Notes, tt.want)
		}
	}
}

func TestTokensAheadOfTheClockAreAWarningButNoFinding(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	for ahead, want := range map[time.Duration]bool{0: false, 50 * time.Second: false, 2 * time.Hour: true} {
		addr := testredis.Start(t).Addr()
		conn, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(conn, "SET peer:term:fence %d\r\n", time.Now().Add(ahead).UnixMicro())
		_, _ = conn.Read(make([]byte, 16)) // the notes show whether that has worked
		conn.Close()
		d := new(diagnosis)
		d.checkRedis(t.Context(), lockclient.Config{URL: "redis://" + addr})
		isWarned := slices.ContainsFunc(d.Notes, func(n api.Note) bool { return n.Warning && strings.Contains(n.Text, "will catch up at") })
		isFinding := slices.ContainsFunc(d.Findings, func(f api.Finding) bool { return f.Code != warning.RedisSlow })
		if isWarned != want || isFinding {
			t.Errorf("with tokens %v ahead: notes = %v, findings = %v; want a warning: %v, and no finding", ahead, d.Notes, d.Findings, want)
		}
	}
}

// When the gossip port is in use, the fix names a command that comes with this system.
func TestPortInUseFixNamesASystemCommand(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	commands := map[string]string{"linux": "ss", "darwin": "lsof", "freebsd": "sockstat", "windows": "netstat"}
	want := "`" + commands[runtime.GOOS] + " "

	d := DiagnoseHost(t.Context(), Settings{Gossip: cluster.Config{Bind: listener.Addr().String()}})
	if !slices.ContainsFunc(d.Findings, func(f api.Finding) bool { return strings.HasPrefix(f.Fix, want) }) {
		t.Errorf("DiagnoseHost with the port in use suggested no fix that starts with %q; findings: %+v", want, d.Findings)
	}
}
