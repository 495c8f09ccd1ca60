package testenv

import (
	"flag"
	"strconv"

	"github.com/peerhq/peer/internal/testkit/slow"
)

// DefaultParallel changes the default of go test's -parallel flag to n, or to withRace under
// the race detector. It is for the TestMain of a package whose tests sleep more than they work:
// the usual default is the number of CPUs.
func DefaultParallel(n, withRace int) {
	if slow.RaceDetector {
		n = withRace
	}
	_ = flag.Set("test.parallel", strconv.Itoa(n)) // -parallel is parsed later, and overrides this
}
