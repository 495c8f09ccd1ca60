package testenv

import (
	"math/rand/v2"
	"sync"
	"time"

	"github.com/peerhq/peer/internal/testkit/slow"
)

// Rand draws numbers that follow from [slow.Seed]. It is safe for concurrent use.
type Rand struct{ *rand.Rand }

// NewRand returns a Rand. Those with different streams draw different numbers.
func NewRand(stream int) Rand {
	return Rand{rand.New(&lockedSource{source: rand.NewPCG(slow.Seed(), uint64(stream))})}
}

// Duration returns a duration below limit.
func (r Rand) Duration(limit time.Duration) time.Duration {
	return time.Duration(r.Int64N(int64(limit)))
}

type lockedSource struct {
	mu     sync.Mutex
	source rand.Source
}

func (s *lockedSource) Uint64() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.source.Uint64()
}
