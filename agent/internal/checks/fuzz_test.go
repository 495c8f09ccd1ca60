package checks

import (
	"encoding/binary"
	"io"
	"slices"
	"testing"
)

// Whatever a gRPC server answers, only a whole message counts. In it the last field 1 is
// the status, and other fields change nothing.
func FuzzServingStatus(f *testing.F) {
	for _, s := range []string{
		"", "\x00\x00\x00\x00\x00", "\x00\x00\x00\x00\x02\x08\x01", "\x01\x00\x00\x00\x02\x08\x01", "\x00\xff\xff\xff\xff\x08\x01",
		"\x00\x00\x00\x00\x04\x08\x01\x10\x02", "\x00\x00\x00\x00\x03\x0a\x01x", "\x00\x00\x00\x00\x02\x08\x80",
		"\x00\x00\x00\x00\x0c\x08\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01",
	} {
		f.Add([]byte(s), uint64(2))
	}
	framed := func(parts ...[]byte) []byte {
		b, _ := io.ReadAll(frame(slices.Concat(parts...)).reader()) // it is in memory
		return b
	}
	field := func(number, v uint64) []byte { return binary.AppendUvarint(binary.AppendUvarint(nil, number<<3), v) }
	check := func(t *testing.T, b []byte, v uint64) {
		status, ok := servingStatus(b)
		if !ok {
			return
		}
		fields := b[5:]
		if !slices.Equal(b, framed(fields)) {
			t.Errorf("%q is taken for one message without compression", b)
		}
		if got, ok := servingStatus(framed(fields, field(1, v))); !ok || got != v {
			t.Errorf("%q, then status %d: got %d, %v", b, v, got, ok)
		}
		if got, ok := servingStatus(framed(fields, field(2+v>>36, v), []byte("\x12\x01x"))); !ok || got != status {
			t.Errorf("%q, then another field: got %d, %v, want %d", b, got, ok, status)
		}
		if last := field(1, v); !refused(framed(fields, last[:len(last)-1])) || !refused(b[:len(b)-1]) {
			t.Errorf("%q is accepted with an end that is cut off", b)
		}
	}
	f.Fuzz(func(t *testing.T, b []byte, v uint64) {
		check(t, b, v)
		check(t, framed(b), v) // random bytes rarely begin with their own length
		if refused(framed(field(1, v))) {
			t.Errorf("status %d is refused", v)
		}
	})
}

func refused(b []byte) bool {
	_, ok := servingStatus(b)
	return !ok
}
