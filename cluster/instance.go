package cluster

import (
	"encoding/binary"
	"fmt"
	"io"
	"strconv"
	"time"
)

// Instance identifies one start of a peer: 42 bits of Unix milliseconds, then 22 random
// bits. Later starts compare greater, so all members agree which of two instances with
// one address is the newer. Zero is not a valid instance.
type Instance uint64

const instanceRandomBits = 22

// newInstance returns the instance of a start at now. It is greater than last, the
// previous start from the data directory, even if the clock was set back. Two peers with
// copies of that directory get different ones.
func newInstance(now time.Time, last Instance, source io.Reader) (Instance, error) {
	var b [4]byte
	if _, err := io.ReadFull(source, b[:]); err != nil {
		return 0, fmt.Errorf("generate an instance id: %w", err)
	}
	random := Instance(binary.BigEndian.Uint32(b[:])) & (1<<instanceRandomBits - 1)
	started := max(Instance(now.UnixMilli()), last>>instanceRandomBits+1)
	return started<<instanceRandomBits | random, nil
}

// String returns i as 16 hexadecimal digits.
func (i Instance) String() string { return fmt.Sprintf("%016x", uint64(i)) }

// parseInstance is the inverse of String.
func parseInstance(s string) (Instance, error) {
	if len(s) != 16 {
		return 0, fmt.Errorf("parse instance %q: want 16 hexadecimal digits", s)
	}
	u, err := strconv.ParseUint(s, 16, 64)
	if err != nil || u == 0 {
		return 0, fmt.Errorf("parse instance %q: want 16 hexadecimal digits", s)
	}
	return Instance(u), nil
}

// Started returns when i started, by the clock of its host.
func (i Instance) Started() time.Time { return time.UnixMilli(int64(i >> instanceRandomBits)) }
