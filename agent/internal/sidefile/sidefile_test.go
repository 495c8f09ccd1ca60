package sidefile

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/internal/testkit/testenv"
)

func TestStoredFormatIsReadAndWritten(t *testing.T) {
	for field, content := range map[string]string{"": `{"schema":"s/v1","value":7}`, "services": `{"schema":"s/v1","services":7}`} {
		cfg := Config{Dir: t.TempDir(), Name: "f.json", Schema: "s/v1", Field: field, Logger: hclog.NewNullLogger()}
		file, _ := Open[int](cfg)
		if _, err := file.Store(7); err != nil {
			t.Logf("the write is still running: %v", err)
		}
		testenv.Eventually(t, "the file has "+content, func() bool {
			data, _ := os.ReadFile(filepath.Join(cfg.Dir, cfg.Name))
			return string(data) == content
		})
		file, value := Open[int](cfg)
		if tried, _ := file.Store(7); value != 7 || tried {
			t.Errorf("Open(%s) = %d, and storing that writes: %v; want 7 and no write", content, value, tried)
		}
		cfg.Schema = "s/v2"
		if _, value := Open[int](cfg); value != 0 {
			t.Errorf("Open with another schema = %d, want 0", value)
		}
	}
}
