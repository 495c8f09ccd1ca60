package wire

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/peerhq/peer/cluster/internal/core"
	"github.com/peerhq/peer/internal/testkit/seeds"
)

const p1 = 1 << 22

var (
	someBeats = []core.Beat{{Peer: 7, Count: 900}, {Peer: 1 << 40, Count: 1, Age: 12 * time.Second}}
	someAck   = Ack{Hash: 1<<63 + 5, Beats: someBeats}
)

// Members are compatible if their ranges of wire versions overlap. Otherwise the error says to
// upgrade.
func TestParseMetaNeedsOverlappingVersions(t *testing.T) {
	for _, tt := range []struct {
		name string
		meta []byte
		want byte // 0: refused
	}{
		{"this version", []byte{MinVersion, MaxVersion}, MaxVersion},
		{"the next, which speaks this one too", []byte{MaxVersion, MaxVersion + 1}, MaxVersion},
		{"one that speaks all", []byte{1, 255}, MaxVersion},
		{"one that appends to its meta", []byte{MinVersion, MaxVersion + 3, 7, 7, 7}, MaxVersion},
		{"one that speaks later ones only", []byte{MaxVersion + 1, MaxVersion + 2}, 0},
		{"one that speaks earlier ones only", []byte{1, MinVersion - 1}, 0},
	} {
		v, err := ParseMeta(tt.meta)
		if v != tt.want || (err == nil) != (tt.want > 0) {
			t.Errorf("%s: ParseMeta() = version %d, error %v, want version %d (0 means an error)", tt.name, v, err, tt.want)
		}
		if tt.want == 0 && (!errors.Is(err, ErrVersion) || !strings.Contains(err.Error(), "upgrade the older of the two")) {
			t.Errorf("%s: ParseMeta() = %q, want an ErrVersion that says to upgrade", tt.name, err)
		}
	}
	for _, b := range [][]byte{nil, {}, {MinVersion}, {0, 2}, {3, 2}} {
		if v, err := ParseMeta(b); !errors.Is(err, core.ErrWire) {
			t.Errorf("ParseMeta(%x) = %d, %v, want ErrWire", b, v, err)
		}
	}
	if n := len(AppendMeta(nil)); n > memberlist.MetaMaxSize {
		t.Errorf("the node metadata has %d bytes, want at most %d, above which memberlist panics", n, memberlist.MetaMaxSize)
	}
}

// ParseMeta looks only at the length and the first two bytes, so the test can try every pair of
// bytes.
func TestParseMetaHandlesEveryVersionRange(t *testing.T) {
	b := make([]byte, memberlist.MetaMaxSize+1)
	for pair := range 1 << 16 {
		b[0] = byte(pair >> 8)
		b[1] = byte(pair)
		var common byte // the highest version that both speak
		for v := byte(MinVersion); v <= MaxVersion; v++ {
			if 0 < b[0] && b[0] <= v && v <= b[1] {
				common = v
			}
		}
		for n, want := range map[int]byte{0: 0, 1: 0, 2: common, len(b) - 1: common, len(b): 0} {
			if got, err := ParseMeta(b[:n]); got != want || (err == nil) != (want != 0) {
				t.Fatalf("ParseMeta(%x, length %d) = %d, %v, want %d", b[:2], n, got, err, want)
			}
		}
	}
}

func TestHeartbeatsRoundTrip(t *testing.T) {
	in := []core.Beat{{Peer: 1, Count: 1}, {Peer: math.MaxUint64, Count: MaxCount, Age: 200 * time.Millisecond}, {Peer: core.ID(p1), Count: 5, Age: time.Hour}}
	got, err := ParseBeats(AppendBeats(nil, in, 0))
	if !slices.Equal(got, in) || err != nil {
		t.Errorf("ParseBeats() = %v, %v, want %v", got, err, in)
	}
	got, err = ParseBeats(AppendBeats(nil, in, time.Minute))
	if err != nil || got[0].Age != 0 || got[1].Age != in[1].Age+time.Minute {
		t.Errorf("heartbeats encoded a minute later = %v, %v, want all except the sender's a minute older", got, err)
	}
	if got, err := ParseBeats(AppendBeats(nil, []core.Beat{{Peer: 1, Count: 1, Age: -time.Hour}}, 0)); err != nil || got[0].Age != 0 {
		t.Errorf("ParseBeats(negative age) = %v, %v, want age 0", got, err)
	}
	if _, err := ParseBeats(AppendBeats(nil, make([]core.Beat, MaxBeats+1), 0)); !errors.Is(err, core.ErrWire) {
		t.Errorf("ParseBeats(%d heartbeats) = %v, want ErrWire", MaxBeats+1, err)
	}
	if _, err := ParseBeats(AppendBeats(nil, make([]core.Beat, MaxBeats), 0)); err != nil {
		t.Errorf("ParseBeats(%d heartbeats) = %v, want nil", MaxBeats, err)
	}
	if _, err := ParseBeats(AppendBeats(nil, []core.Beat{{Peer: 1, Count: MaxCount + 1}}, 0)); !errors.Is(err, core.ErrWire) {
		t.Errorf("ParseBeats(count above MaxCount) = %v, want ErrWire", err)
	}
}

func FuzzBeats(f *testing.F) {
	f.Add(AppendBeats(nil, someBeats, 0))
	f.Add(append(bytes.Repeat([]byte{1}, 9), 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01))
	seeds.Add(f)
	f.Fuzz(func(t *testing.T, b []byte) {
		beats, err := ParseBeats(b)
		if err != nil {
			return
		}
		if len(beats) > MaxBeats || len(beats) > len(b)/10 {
			t.Errorf("ParseBeats returned %d heartbeats from %d bytes, want at most MaxBeats and one per 10 bytes", len(beats), len(b))
		}
		for _, x := range beats {
			if x.Age < 0 || x.Count > MaxCount {
				t.Errorf("ParseBeats accepted %+v, whose age or count is out of range", x)
			}
		}
		again, err := ParseBeats(AppendBeats(nil, beats, 0))
		if !slices.Equal(again, beats) || err != nil {
			t.Errorf("heartbeats after a round trip = %v, %v, want %v", again, err, beats)
		}
	})
}

func TestParseAckRejectsTruncatedFields(t *testing.T) {
	b := someAck.Append(nil, 0)
	for n := range b {
		a, err := ParseAck(b[:n])
		whole := n >= 8 && err == nil && bytes.Equal(a.Append(nil, 0), b[:n]) // an ack may end after any heartbeat
		if !errors.Is(err, core.ErrWire) && !whole {
			t.Errorf("ParseAck(first %d bytes) = %+v, %v, want ErrWire", n, a, err)
		}
	}
}

func FuzzAck(f *testing.F) {
	f.Add(someAck.Append(nil, 0))
	f.Add(make([]byte, 8))
	f.Add((&Ack{Beats: someBeats, Loads: []core.Beat{{Peer: 9, Count: 850}, {Peer: 10, Count: 1, Age: time.Second}}}).Append(nil, 0))
	seeds.Add(f)
	f.Fuzz(func(t *testing.T, b []byte) {
		a, err := ParseAck(b)
		if err != nil {
			if !errors.Is(err, core.ErrWire) {
				t.Errorf("ParseAck error = %v, want ErrWire", err)
			}
			return
		}
		again, err := ParseAck(a.Append(nil, 0))
		if again.Hash != a.Hash || !slices.Equal(again.Beats, a.Beats) || !slices.Equal(again.Loads, a.Loads) || err != nil {
			t.Errorf("ack after a round trip = %v, %v, want %v", again, err, a)
		}
	})
}

func TestLoadsRoundTripInAck(t *testing.T) {
	a := Ack{Hash: 7, Beats: []core.Beat{{Peer: 1, Count: 5}}, Loads: []core.Beat{{Peer: 99, Count: 700, Age: time.Second}}, At: time.Minute}
	got, err := ParseAck(a.Append(nil, time.Minute+2*time.Second))
	if err != nil || len(got.Beats) != 1 || len(got.Loads) != 1 || got.Loads[0] != (core.Beat{Peer: 99, Count: 700, Age: 3 * time.Second}) {
		t.Errorf("ParseAck() = %+v, %v, want one heartbeat and the load of peer 99, aged 3s", got, err)
	}
	// Earlier releases parse loads as heartbeats of unknown peers.
	if old, err := ParseBeats(a.Append(nil, a.At)[8:]); err != nil || len(old) != 3 {
		t.Errorf("ParseBeats(ack with loads) = %+v, %v, want 3 entries", old, err)
	}
}

func TestCutFrameSplitsFramesAndRejectsInvalidLengths(t *testing.T) {
	frames := [][]byte{RecordFrame(core.ID(p1), 1, []byte("{}")), {FrameBeats}, bytes.Repeat([]byte{'x'}, 300)}
	var b []byte
	for _, f := range frames {
		b = AppendFrame(b, f)
	}
	for i, want := range frames {
		got, rest, err := CutFrame(b)
		if !bytes.Equal(got, want) || err != nil {
			t.Fatalf("CutFrame() for frame %d = %q, %v, want %q", i, got, err, want)
		}
		b = rest
	}
	for _, bad := range [][]byte{nil, {0}, {5, 'F'}, {0x80}, binary.AppendUvarint(nil, math.MaxUint64), append(binary.AppendUvarint(nil, 1<<63), 'F')} {
		if f, _, err := CutFrame(bad); !errors.Is(err, core.ErrWire) {
			t.Errorf("CutFrame(%x) = %q, %v, want ErrWire", bad, f, err)
		}
	}
}
