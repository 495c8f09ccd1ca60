package testenv

import (
	"runtime"
	"testing"
	"testing/synctest"
)

// Bubble runs f in a testing/synctest bubble (in virtual time) with GOMAXPROCS set to 1. One CPU
// saves a quarter of the CPU time of long tests. It also avoids a crash of the race detector: all
// timers of a bubble share one stack in the detector, and two timers that fire at once on two CPUs
// corrupt it (golang/go#78156, open in Go 1.26). GOMAXPROCS is global, so parallel tests must not
// call Bubble.
func Bubble(t *testing.T, f func(t *testing.T)) {
	t.Helper()
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	synctest.Test(t, f)
}
