package cgroup

import (
	"math"
	"testing"
	"testing/fstest"
)

func TestMemoryLimitIsReadFromCgroupV1OrV2(t *testing.T) {
	for _, tt := range []struct {
		file, text string
		want       int64
	}{
		{"other", "", math.MaxInt64},
		{"memory.max", "max\n", math.MaxInt64},
		{"memory.max", "268435456\n", 256 << 20},
		{"memory/memory.limit_in_bytes", "9223372036854771712\n", math.MaxInt64 - 4095},
		{"memory/memory.limit_in_bytes", "268435456\n", 256 << 20},
	} {
		if got := memoryLimit(fstest.MapFS{tt.file: {Data: []byte(tt.text)}}); got != tt.want {
			t.Errorf("case %+v: memoryLimit() = %d, want %d", tt, got, tt.want)
		}
	}
}
