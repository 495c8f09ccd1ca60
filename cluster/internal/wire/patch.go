package wire

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/peerhq/peer/cluster/internal/core"
)

// A patch builds a record (the JSON of a member's tags and services) from an earlier version, its
// base, in the manner of LZ77. It consists of the XXH64 of the result (8 bytes, big endian) and a
// list of steps. A step is the length of a literal, the literal bytes, the length of a match to
// copy, and the distance back to that match in the base followed by the result so far. A patch
// without a base is a compressed record, and gives the same result with every base.

const (
	// minMatch is the length of the shortest match, and the number of bytes hashed to find one.
	minMatch = 8
	// maxChainSteps is how many earlier positions with the same hash are compared.
	maxChainSteps = 32
	// hashBits sets the size of the hash table: 16 KB.
	hashBits = 12
)

// Diff returns a patch from base to body, or nil if the patch would exceed maxSize bytes.
func Diff(base, body []byte, maxSize int) []byte {
	f := newMatchFinder(slices.Concat(base, body))
	patch := binary.BigEndian.AppendUint64(nil, xxhash.Sum64(body))
	step := func(literal []byte, length, distance int) {
		patch = append(binary.AppendUvarint(patch, uint64(len(literal))), literal...)
		patch = binary.AppendUvarint(patch, uint64(length))
		patch = binary.AppendUvarint(patch, uint64(distance))
	}
	encoded := len(base) // offset in f.text up to which the patch is complete
	baseDistance := len(base)
	for at := encoded; at < len(f.text) && len(patch)+at-encoded <= maxSize; {
		length, distance := f.longestMatch(at, baseDistance)
		if length < minMatch {
			at++
			continue
		}
		step(f.text[encoded:at], length, distance)
		if distance > at-len(base) {
			baseDistance = distance
		}
		at += length
		encoded = at
	}
	if encoded < len(f.text) {
		step(f.text[encoded:], 0, 0)
	}
	if len(patch) > maxSize {
		return nil
	}
	return patch
}

// matchFinder finds repeated byte sequences in text with hash chains. Stored positions count from
// 1, so that 0 ends a chain.
type matchFinder struct {
	text    []byte
	indexed int                  // number of positions in the chains
	head    [1 << hashBits]int32 // latest position for each hash
	prev    []int32              // for each position, the previous one with the same hash
}

func newMatchFinder(text []byte) *matchFinder {
	return &matchFinder{text: text, prev: make([]int32, len(text))}
}

func (f *matchFinder) hash(at int) uint64 {
	return binary.LittleEndian.Uint64(f.text[at:]) * 0x9e3779b97f4a7c15 >> (64 - hashBits)
}

// longestMatch returns the longest match that it finds for text[at:]. Besides the hash chain it
// tries baseDistance, the distance of the last match in the base, because unchanged text continues
// at that distance. In a record with hundreds of similar services, maxChainSteps would end the
// search of the chain long before that position.
func (f *matchFinder) longestMatch(at, baseDistance int) (length, distance int) {
	if at+minMatch > len(f.text) {
		return 0, 0
	}
	for ; f.indexed < at; f.indexed++ {
		h := f.hash(f.indexed)
		f.prev[f.indexed] = f.head[h]
		f.head[h] = int32(f.indexed + 1)
	}
	try := func(from int) {
		n := 0
		for at+n < len(f.text) && f.text[from+n] == f.text[at+n] {
			n++
		}
		if n > length {
			length = n
			distance = at - from
		}
	}
	if baseDistance > 0 {
		try(at - baseDistance)
	}
	pos := f.head[f.hash(at)]
	for tries := 0; pos > 0 && tries < maxChainSteps; tries++ {
		try(int(pos - 1))
		pos = f.prev[pos-1]
	}
	return length, distance
}

// Apply returns the record that patch builds from base. It fails if the patch is malformed, or was
// made for another base.
func Apply(base, patch []byte) ([]byte, error) {
	errBad := fmt.Errorf("%w: patch", core.ErrWire)
	if len(patch) < 8 {
		return nil, errBad
	}
	steps := patch[8:]
	// next reads a uvarint from steps, and returns -1 if it is malformed or greater than limit.
	next := func(limit int) int {
		v, n := binary.Uvarint(steps)
		if n <= 0 || v > uint64(limit) {
			return -1
		}
		steps = steps[n:]
		return int(v)
	}
	text := slices.Clone(base)
	room := func() int { return len(base) + MaxRecord - len(text) }
	for len(steps) > 0 {
		literalLen := next(room())
		if literalLen < 0 || literalLen > len(steps) {
			return nil, errBad
		}
		text = append(text, steps[:literalLen]...)
		steps = steps[literalLen:]
		length := next(room())
		distance := next(len(text))
		noSource := distance == 0 && length > 0
		if length < 0 || distance < 0 || noSource {
			return nil, errBad
		}
		for length > 0 { // a match may overlap the bytes that it appends
			n := min(length, distance)
			text = append(text, text[len(text)-distance:][:n]...)
			length -= n
		}
	}
	body := text[len(base):]
	if xxhash.Sum64(body) != binary.BigEndian.Uint64(patch) {
		return nil, errBad
	}
	return slices.Clone(body), nil
}

// RecordVersionFrame returns the frame that announces the record version n, with patch unless it is
// nil.
func RecordVersionFrame(n core.MetadataVersion, patch []byte) []byte {
	if patch == nil {
		return n.Append(nil)
	}
	return AppendFrame(n.Append(nil), patch)
}

// ParseRecordVersion parses a RecordVersionFrame without its first byte. patch aliases b, and is
// nil if there is none.
func ParseRecordVersion(b []byte) (n core.MetadataVersion, patch []byte, err error) {
	if n, err = core.ParseMetadataVersion(b); err != nil {
		return n, nil, err
	}
	_, size := binary.Uvarint(b[8:])
	patch, _, _ = CutFrame(b[8+size:]) // the version number is useful even without a valid patch
	return n, patch, nil
}
