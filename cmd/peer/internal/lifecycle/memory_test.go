package lifecycle

import (
	"runtime/debug"
	"testing"
)

func TestLimitMemoryAppliesOnlyIfGOMEMLIMITIsUnset(t *testing.T) {
	const initial = 1 << 30
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(initial))
	for variable, want := range map[string]int64{"": 400 << 20, "1GiB": initial, "off": initial} {
		t.Setenv("GOMEMLIMIT", variable)
		LimitMemory(500 << 20)
		got := debug.SetMemoryLimit(initial)
		if got != want {
			t.Errorf("GOMEMLIMIT=%s: the limit is %d, want %d", variable, got, want)
		}
	}
}
