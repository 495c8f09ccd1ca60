package wire

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"testing"

	"github.com/peerhq/peer/cluster/internal/core"
)

// services returns the JSON of n services. Service i is critical if failing(i) is true.
func services(n int, failing func(int) bool) (b []byte) {
	for i := range n {
		health := "passing"
		if failing(i) {
			health = "critical"
		}
		b = fmt.Appendf(b, `{"name":"service-%d","port":%d,"tags":["production","http"],"health":%q,"meta":{"team":"payments"}},`, i, 8000+i, health)
	}
	return b
}

func none(int) bool { return false }

func TestPatchIsAsSmallAsItsChange(t *testing.T) {
	for _, tt := range []struct {
		why        string
		base, body []byte
		most       int
	}{
		{"no change", services(500, none), services(500, none), 16},
		{"one of 10 fails", services(10, none), services(10, func(i int) bool { return i == 4 }), 50},
		{"one of 500 fails", services(500, none), services(500, func(i int) bool { return i == 250 }), 50},
		{"10 of 500 fail", services(500, none), services(500, func(i int) bool { return i%50 == 7 }), 300},
		{"10 without a base", nil, services(10, none), 300},
		{"all are removed", services(10, none), []byte("{}"), 16},
	} {
		patch := Diff(tt.base, tt.body, MaxRecord)
		if got, err := Apply(tt.base, patch); !bytes.Equal(got, tt.body) || err != nil || len(patch) > tt.most {
			t.Errorf("%s: patch has %d bytes, want at most %d that rebuild the body; Apply error: %v", tt.why, len(patch), tt.most, err)
		}
		if Diff(tt.base, tt.body, len(patch)-1) != nil {
			t.Errorf("%s: Diff returned a patch above its size limit, want nil", tt.why)
		}
	}
}

// Future versions must still be able to parse and apply this patch.
func TestGoldenPatchStillParsesAndApplies(t *testing.T) {
	frame, _ := hex.DecodeString("410000000000000002ac021819fc214f037321530018210a637269746963616c227d0000")
	n, patch, err := ParseRecordVersion(frame[1:])
	if n != (core.MetadataVersion{Peer: 2, Version: 300}) || err != nil {
		t.Fatalf("ParseRecordVersion() = %+v, %v, want peer 2 and version 300", n, err)
	}
	if got, err := Apply([]byte(`{"name":"web","health":"passing"}`), patch); string(got) != `{"name":"web","health":"critical"}` || err != nil {
		t.Errorf("Apply() = %s, %v, want the health changed to critical", got, err)
	}
}

func TestApplyRejectsInvalidPatches(t *testing.T) {
	base := services(10, none)
	patch := Diff(base, services(11, none), MaxRecord)
	for n := range patch {
		if _, err := Apply(base, patch[:n]); !errors.Is(err, core.ErrWire) {
			t.Errorf("Apply(patch cut to %d bytes) = %v, want ErrWire", n, err)
		}
	}
	if _, err := Apply(bytes.ToUpper(base), patch); !errors.Is(err, core.ErrWire) {
		t.Errorf("Apply to a different base = %v, want ErrWire", err)
	}
	if _, err := Apply(nil, Diff(nil, make([]byte, MaxRecord+1), MaxRecord)); !errors.Is(err, core.ErrWire) {
		t.Errorf("Apply with a result above MaxRecord = %v, want ErrWire", err)
	}
}

func FuzzPatch(f *testing.F) {
	f.Add(services(3, none), services(4, none))
	f.Add(services(3, none), Diff(services(3, none), services(4, none), MaxRecord))
	f.Add([]byte{}, append(make([]byte, 8), 0, 1, 0))
	f.Fuzz(func(t *testing.T, base, b []byte) {
		if got, _ := Apply(base, b); len(got) > MaxRecord {
			t.Errorf("Apply(%d bytes) produced %d bytes, want at most MaxRecord", len(b), len(got))
		}
		b = b[:min(len(b), MaxRecord)]
		if got, err := Apply(base, Diff(base, b, 2*MaxRecord)); !bytes.Equal(got, b) || err != nil {
			t.Errorf("Apply(Diff()) = %q, %v, want %q", got, err, b)
		}
	})
}
