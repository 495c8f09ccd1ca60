package sameredis

import (
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent/internal/sidefile"
)

func TestOnlyADataDirOfAnEarlierReleaseCountsAsAgreedWithoutAComparison(t *testing.T) {
	for name, tt := range map[string]struct{ usedByEarlierRelease, want bool }{"used": {true, true}, "new": {false, false}} {
		cfg := Config{
			File:     sidefile.Config{Dir: t.TempDir(), Logger: hclog.NewNullLogger()},
			Keyspace: "db:6379/0/peer:", HasSeeds: true, Restarted: tt.usedByEarlierRelease,
		}
		for _, start := range []string{"first", "second"} {
			if got := openAgreement(cfg).isReached.Load(); got != tt.want {
				t.Errorf("at the %s start in a %s data dir, agreed = %v, want %v", start, name, got, tt.want)
			}
			cfg.Restarted = true
		}
	}
}
