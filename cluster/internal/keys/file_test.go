package keys

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/peerhq/peer/internal/testkit/seeds"
)

func keyLine(t testing.TB, n int, fill byte) string {
	t.Helper()
	return base64.StdEncoding.EncodeToString(bytes.Repeat([]byte{fill}, n))
}

func keyFile(t testing.TB, content string, mode os.FileMode) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "gossip.key")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(path, mode); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestReadFileReturnsDistinctKeysInOrder(t *testing.T) {
	a := keyLine(t, 32, 'a')
	b := keyLine(t, 16, 'b')
	c := keyLine(t, 24, 'c')
	for _, tt := range []struct{ name, content, want string }{
		{"one", a + "\n", "a"},
		{"no newline", a, "a"},
		{"in order", a + "\n" + b + "\n" + c + "\n", "abc"},
		{"comments", "# primary\n\n" + b + "  # since May\n\t" + a + "\r\n", "ba"},
		{"twice", a + "\n" + b + "\n" + a + "\n", "ab"},
		{"byte order mark", "\xef\xbb\xbf" + a + "\n", "a"},
		{"UTF-16", "\xff\xfe" + strings.Join(strings.Split(a+"\r\n", ""), "\x00") + "\x00", "a"},
	} {
		for _, mode := range []os.FileMode{0o600, 0o400} {
			keys, err := ReadFile(keyFile(t, tt.content, mode))
			if err != nil {
				t.Errorf("%s: ReadFile failed: %v", tt.name, err)
				continue
			}
			var got []byte
			for _, k := range keys {
				got = append(got, k[0])
			}
			if string(got) != tt.want {
				t.Errorf("%s: first bytes of the keys from ReadFile = %q, want %q", tt.name, got, tt.want)
			}
		}
	}
}

func TestReadFileRejectsInvalidKeyFiles(t *testing.T) {
	good := keyLine(t, 32, 'a')
	secret := keyLine(t, 32, 's')
	var many strings.Builder
	for i := range maxKeys + 1 {
		many.WriteString(keyLine(t, 32, byte(i)) + "\n")
	}
	for _, tt := range []struct {
		name, content string
		mode          os.FileMode
		want          string
	}{
		{"group may write", good, 0o660, "mode 0660|chmod 600 "},
		{"decoded once too often", strings.Repeat("\x9c", 32), 0o600, "raw bytes|stringData"},
		{"others may read", good, 0o604, "chmod 600 "},
		{"others may write", good, 0o602, "chmod 600 "},
		{"empty", "", 0o600, "no key|another member's key file|peer keygen"},
		{"comments only", "# later\n", 0o600, "no key"},
		{"short", keyLine(t, 31, 's'), 0o600, "line 1: a key of 31 bytes|16, 24 or 32"},
		{"long", "#\n" + keyLine(t, 33, 's'), 0o600, "line 2: a key of 33 bytes"},
		{"not base64", good + "\n" + secret[:20] + "!" + secret[21:] + "\n", 0o600, "line 2: not a base64 key|peer keygen"},
		{"cut", secret[:len(secret)-3], 0o600, "line 1: not a base64 key"},
		{"padding bits set", secret[:len(secret)-2] + "d=", 0o600, "line 1: not a base64 key"},
		{"two in a line", secret + " " + secret, 0o600, "line 1: not a base64 key"},
		{"all mistakes", "x\n" + keyLine(t, 3, 's') + "\n", 0o600, "line 1: not|line 2: a key of 3"},
		{"too many", many.String(), 0o600, "17 keys|16 is the limit"},
		{"binary", strings.Repeat("\x00", maxKeyFileBytes+1), 0o600, "larger than"},
	} {
		if runtime.GOOS == "windows" && tt.mode != 0o600 {
			continue // Windows has no file modes
		}
		path := keyFile(t, tt.content, tt.mode)
		_, err := ReadFile(path)
		wantErr(t, tt.name, err, tt.want)
		if err == nil {
			continue
		}
		if !strings.Contains(err.Error(), path) {
			t.Errorf("%s: error = %v, want it to contain the file's path", tt.name, err)
		}
		for n := 6; n < len(secret); n++ { // no fragment of the key may leak
			if strings.Contains(err.Error(), secret[n-6:n]) {
				t.Fatalf("%s: the error shows a piece of the key: %v", tt.name, err)
			}
		}
	}
}

func TestGenerateReturnsRandom32ByteKey(t *testing.T) {
	key, err := Generate(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	keys, err := ReadFile(keyFile(t, key+"\n", 0o600))
	if err != nil || len(keys) != 1 || len(keys[0]) != 32 {
		t.Errorf("ReadFile(generated key) = %d keys, %v, want one 32-byte key", len(keys), err)
	}
	other, err := Generate(rand.Reader)
	if err != nil || other == key {
		t.Errorf("the second Generate repeated the key or failed (error %v), want a new key", err)
	}
	broken := errors.New("no entropy")
	if _, err := Generate(iotest.ErrReader(broken)); !errors.Is(err, broken) {
		t.Errorf("Generate(failing reader) = %v, want %v", err, broken)
	}
	if _, err := Generate(bytes.NewReader(make([]byte, 31))); err == nil {
		t.Error("Generate succeeded with only 31 random bytes, want an error")
	}
}

func TestFingerprintIsStableAndDiffersBetweenKeys(t *testing.T) {
	a := bytes.Repeat([]byte{1}, 32)
	b := bytes.Repeat([]byte{2}, 32)
	// Operators compare fingerprints across versions, so this value must not change.
	const want = "dddea6e04e6ee51d"
	if got := Fingerprint(a); got != want {
		t.Errorf("Fingerprint() = %s, want %s", got, want)
	}
	if Fingerprint(a) == Fingerprint(b) || Fingerprint(a) != Fingerprint(bytes.Clone(a)) {
		t.Error("Fingerprint is equal for different keys, or differs for equal keys")
	}
}

func FuzzParseKeys(f *testing.F) {
	f.Add([]byte("# c\n" + base64.StdEncoding.EncodeToString(make([]byte, 32)) + "\n"))
	f.Add([]byte("AAAA\r\n=#"))
	seeds.Add(f)
	f.Fuzz(func(t *testing.T, data []byte) {
		keys, err := parseKeys(data)
		if (err == nil) != (len(keys) > 0) || len(keys) > maxKeys {
			t.Fatalf("parseKeys() = %d keys, %v, want either 1 to maxKeys keys or an error", len(keys), err)
		}
		var again strings.Builder
		for _, k := range keys {
			fmt.Fprintln(&again, base64.StdEncoding.EncodeToString(k))
		}
		if second, err := parseKeys([]byte(again.String())); len(keys) > 0 && (err != nil || len(second) != len(keys)) {
			t.Fatalf("parseKeys(re-encoded keys) lost keys or failed: %v", err)
		}
	})
}

// wantErr fails the test unless err contains each "|"-separated part of want.
func wantErr(t testing.TB, what string, err error, want string) {
	t.Helper()
	if err == nil {
		t.Errorf("%s: no error, want one containing %q", what, want)
		return
	}
	for part := range strings.SplitSeq(want, "|") {
		if !strings.Contains(err.Error(), part) {
			t.Errorf("%s: error = %q, want it to contain %q", what, err, part)
		}
	}
}
