package memnet

import (
	"crypto/rand"
	"encoding/binary"
	"io"
	"sync/atomic"
)

// Rand replaces crypto/rand.Reader for simulated agents, and keeps their instance IDs unique. An
// instance ID identifies one run of an agent, and consists of its start time and random bits. In
// virtual time all agents start in the same millisecond, so two IDs would collide in one of 800
// clusters of a hundred members. The agents need seconds to resolve a collision, which would exceed
// the timeouts of tests.
var Rand io.Reader = new(uniqueIDReader)

// uniqueIDReader answers reads of four bytes, the size that instance IDs are drawn from, with
// consecutive numbers. All other reads return random bytes.
type uniqueIDReader struct{ last atomic.Uint32 }

func (d *uniqueIDReader) Read(b []byte) (int, error) {
	n, err := rand.Read(b)
	if n == 4 {
		d.last.CompareAndSwap(0, binary.BigEndian.Uint32(b)) // start at a random number in each run
		binary.BigEndian.PutUint32(b, d.last.Add(1))
	}
	return n, err
}

// Rand is like the package's [Rand], but its instance IDs follow from the seed of n. So does the
// order of the members on their ring.
func (n *Net) Rand() io.Reader {
	n.ids.last.CompareAndSwap(0, uint32(n.seed)|1)
	return &n.ids
}
