package schedule

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestHostZoneIsReadFromZoneFileOrFallsBackToLocal(t *testing.T) {
	etc := t.TempDir()
	environ := filepath.Join(etc, "environ")
	t.Setenv("TZ", "Etc/UTC")
	if got := hostZone(etc, environ); got != time.Local {
		t.Errorf("hostZone() without a zone file = %v, want time.Local", got)
	}
	// The smallest zone file: no transitions, and one offset of 0x7e90 seconds.
	tokyo := "TZif" + strings.Repeat("\x00", 35) + "\x01\x00\x00\x00\x04" + "\x00\x00\x7e\x90\x00\x00JST\x00"
	for name, text := range map[string]string{"environ": "A=b\x00TZ=UTC\x00", "localtime": tokyo, "timezone": "Asia/Tokyo\n"} {
		if err := os.WriteFile(filepath.Join(etc, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if got := zoneOf(time.Now().In(hostZone(etc, environ))); got.Name != "Asia/Tokyo" || got.Offset != 9*3600 {
		t.Errorf("hostZone() = %+v, want Asia/Tokyo at UTC+9", got)
	}
	t.Setenv("TZ", "UTC")
	if got := hostZone(etc, environ); got != time.Local {
		t.Errorf("hostZone() with the TZ of process 1 = %v, want time.Local", got)
	}
}
