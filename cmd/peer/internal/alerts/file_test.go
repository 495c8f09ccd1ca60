//go:build unix

package alerts

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/peerhq/peer/internal/app/jobs/jobapi"
)

func newFile(t *testing.T) *File {
	return &File{Path: filepath.Join(t.TempDir(), "ops.json"), Warn: func(err error) { t.Error(err) }}
}

func TestFileOfVersion1OpensAndThenChangesWithoutNewSpace(t *testing.T) {
	f := newFile(t)
	const old = `{"schema":"peer.alerts/v1","node":"a","log_id":"X","open":[{"key":"redis/a","kind":"redis","subject":"a","text":"down",` +
		`"since":"2027-01-01T00:00:00Z","told":"2027-01-01T00:00:00Z","by":"a"}]}`
	if err := os.WriteFile(f.Path, []byte(old), 0o600); err != nil {
		t.Fatal(err)
	}
	_ = f.update(func() (hostLog, error) { return f.read(), nil })
	if h := f.read(); h.Schema != fileSchema || h.LogID != "X" || len(h.Open) != 1 || h.Open[0].Text != "down" {
		t.Fatalf("the log is %+v, want that of the old file in the new version", h)
	}
	before, _ := os.Stat(f.Path)
	for _, count := range []int{20, 0} {
		_ = f.update(func() (hostLog, error) { return hostLog{Open: make([]jobapi.ToldAlert, count)}, nil })
		after, _ := os.Stat(f.Path)
		if !os.SameFile(before, after) || after.Size() != before.Size() || len(f.read().Open) != count {
			t.Errorf("the file has %d bytes and %d problems, want the same file of %d bytes with %d", after.Size(), len(f.read().Open), before.Size(), count)
		}
	}
}

func TestCallDoesNotWaitForAnEarlierOne(t *testing.T) {
	f := newFile(t)
	_ = f.update(func() (hostLog, error) {
		return hostLog{}, f.update(func() (hostLog, error) {
			t.Error("a second call is sending while the first one is")
			return hostLog{}, nil
		})
	})
}

func TestCommandGetsTheSubjectAndALocale(t *testing.T) {
	for lang, want := range map[string]string{"": "C.UTF-8", "C": "C.UTF-8", "de_DE.UTF-8": "de_DE.UTF-8"} {
		var out bytes.Buffer
		c := Command{
			Path: "/bin/sh", Env: []string{"LANG=" + lang}, Stdout: &out,
			Args: []string{"sh", "-c", `read line; echo "$0|$1|$PEER_ALERT_SUBJECT|$LANG|$line"`, "{subject}", "x{subject}"},
		}
		err := c.Send(t.Context(), Message{"peer: $(id)", "body\n"})
		if want := "peer: $(id)|x{subject}|peer: $(id)|" + want + "|body\n"; err != nil || out.String() != want {
			t.Errorf("with LANG=%s, the command printed %q, %v; want %q", lang, &out, err, want)
		}
	}
}
