package keys

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestKeySetTracksPrimaryAndExpiringKeys(t *testing.T) {
	now := time.Now()
	draw := func(s *keySet) string {
		var out []string
		for _, k := range s.keys {
			text := fmt.Sprint(k.raw[0])
			if k.IsOld() {
				text += "*"
			}
			out = append(out, text)
		}
		return strings.Join(out, " ")
	}
	later := now.Add(time.Hour)
	a := (&keySet{}).withKey(key(t, 1))
	for _, tt := range []struct{ what, got, want string }{
		{"one", draw(a), "1"},
		{"twice", draw(a.withKey(key(t, 1))), "1"},
		{"two", draw(a.withKey(key(t, 2))), "1 2"},
		{"used", draw(a.withKey(key(t, 2)).withPrimary(key(t, 2), later, false)), "2 1*"},
		{"used at once", draw(a.withPrimary(key(t, 2), later, false)), "2 1*"},
		{"used again", draw(a.withPrimary(key(t, 2), later, false).withPrimary(key(t, 2), later, false)), "2 1*"},
		{"used and another installed", draw(a.withKey(key(t, 3)).withPrimary(key(t, 2), later, false)), "2 1* 3"},
		{"rotated and another installed", draw(a.withKey(key(t, 3)).withPrimary(key(t, 2), later, true)), "2 1* 3*"},
		{"back", draw(a.withPrimary(key(t, 2), later, true).withPrimary(key(t, 1), later, true)), "1 2*"},
		{"an old one installed anew", draw(a.withPrimary(key(t, 2), later, true).withKey(key(t, 1))), "2 1"},
		{"removed", draw(a.withKey(key(t, 2)).withoutKey(key(t, 2).fingerprint)), "1"},
		{"the first removed", draw(a.withKey(key(t, 2)).withoutKey(key(t, 1).fingerprint)), "1 2"},
		{"none removed", draw((&keySet{}).withoutKey("x")), ""},
		{"in time", draw(a.withPrimary(key(t, 2), later, true).withoutExpired(now)), "2 1*"},
		{"over", draw(a.withPrimary(key(t, 2), later, true).withoutExpired(later.Add(time.Second))), "2"},
		{"none", draw((&keySet{}).withoutExpired(now)), ""},
		{"unchanged", draw(a), "1"},
	} {
		if tt.got != tt.want {
			t.Errorf("%s: keys = %q, want %q", tt.what, tt.got, tt.want)
		}
	}
	for _, tt := range []struct {
		stage        stage
		sends, takes bool
		signers      int
	}{{stageStable, true, false, 1}, {stageAcceptEncrypted, false, true, 2}, {stageSendEncrypted, true, true, 2}} {
		s := a.clone()
		s.stage = tt.stage
		if (s.sendKey(false) != nil) != tt.sends || s.acceptsPlain() != tt.takes || len(s.signingKeys(false)) != tt.signers {
			t.Errorf("stage %d: encrypts = %v, accepts plaintext = %v, %d signing keys, want %+v", tt.stage, s.sendKey(false) != nil, s.acceptsPlain(), len(s.signingKeys(false)), tt)
		}
	}
	if none := (&keySet{}); none.sendKey(false) != nil || !none.acceptsPlain() || len(none.signingKeys(false)) != 1 {
		t.Error("an empty key set must send and accept plaintext, and have one signing key")
	}
}
