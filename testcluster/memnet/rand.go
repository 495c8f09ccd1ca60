package memnet

import (
	"crypto/rand"
	"encoding/binary"
	"io"
	"sync/atomic"
)

// Rand is crypto/rand.Reader for simulated peers, but never gives two of them the same
// instance. In virtual time all start in the same millisecond, so that this would happen in
// one of 800 clusters of a hundred, and cost them seconds that no test expects.
var Rand io.Reader = new(uniqueIDReader)

// uniqueIDReader counts in reads of four bytes, from which instances are drawn.
type uniqueIDReader struct{ last atomic.Uint32 }

func (d *uniqueIDReader) Read(b []byte) (int, error) {
	n, err := rand.Read(b)
	if n == 4 {
		d.last.CompareAndSwap(0, binary.BigEndian.Uint32(b)) // each run has other instances
		binary.BigEndian.PutUint32(b, d.last.Add(1))
	}
	return n, err
}
