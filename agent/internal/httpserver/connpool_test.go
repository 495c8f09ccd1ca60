package httpserver

import (
	"testing"
	"testing/fstest"
)

func TestConnPoolSize(t *testing.T) {
	for _, tt := range []struct {
		openFiles    int
		file, memory string
		want         int
	}{
		{0, "other", "", 64},
		{1024, "other", "", 128},
		{20_000, "memory.max", "max\n", 9616},
		{524_288, "memory/memory.limit_in_bytes", "9223372036854771712\n", 32_768},
		{524_288, "memory/memory.limit_in_bytes", "268435456\n", 2048},
		{524_288, "memory.max", "268435456\n", 2048},
	} {
		memory := containerMemory(fstest.MapFS{tt.file: {Data: []byte(tt.memory)}})
		if got := connPoolSize(tt.openFiles, memory); got != tt.want {
			t.Errorf("%+v: got %d", tt, got)
		}
	}
}
