package httpserver

import (
	"math"
	"testing"
)

func TestConnPoolSizeFollowsOpenFileAndMemoryLimits(t *testing.T) {
	for _, tt := range []struct {
		openFiles          int
		memory             int64
		want, wantForLocks int
	}{
		{0, math.MaxInt64, 64, 0},
		{1024, math.MaxInt64, 128, 512},
		{20_000, math.MaxInt64, 9616, 10_000},
		{524_288, math.MaxInt64, 32_768, 20_000},
		{524_288, 256 << 20, 2048, 10_082},
	} {
		if got := connPoolSize(tt.openFiles, tt.memory); got != tt.want {
			t.Errorf("%+v: connPoolSize = %d, want %d", tt, got, tt.want)
		}
		if got := lockConnPoolSize(tt.openFiles, tt.memory); got != tt.wantForLocks {
			t.Errorf("%+v: lockConnPoolSize = %d, want %d", tt, got, tt.wantForLocks)
		}
	}
}
