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

func TestDataDirProbeWarnsOnceTheDiskHasHungForThreeSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := DataDirProbe{Dir: "/data"}
		thaw := make(chan error)
		write := func() error { return <-thaw }
		began := time.Now()
		p.probe(write)
		time.Sleep(time.Until(began.Add(2900 * time.Millisecond)))
		if w := p.probe(write); w != nil {
			t.Errorf("warning after 2.9s = %+v, want none", w)
		}
		time.Sleep(time.Until(began.Add(3 * time.Second)))
		if w := p.probe(write); w == nil || w.Fix != "check the disk or mount of /data" {
			t.Errorf("warning after 3s = %+v, want one about the hung disk", w)
		}
		close(thaw)
		if w := p.probe(write); w != nil {
			t.Errorf("warning after the disk has recovered = %+v, want none", w)
		}
	})
}
