package doctor

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

func TestDataDirWarningEndsAfterRepair(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := DataDirProbe{Dir: filepath.Join(t.TempDir(), "data")}
		if p.Warning() == nil {
			t.Error("Warning() = nil for a missing directory, want a warning")
		}
		if err := os.Mkdir(p.Dir, 0o700); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * dataDirProbeTTL)
		if w := p.Warning(); w != nil {
			t.Errorf("Warning() = %+v for a writable directory, want nil", w)
		}
		if files, _ := os.ReadDir(p.Dir); len(files) > 0 {
			t.Errorf("Warning() left %v behind, want nothing", files)
		}
	})
}
