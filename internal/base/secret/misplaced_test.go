package secret

import (
	"encoding/base64"
	"errors"
	"io/fs"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
)

func TestIsMisplacedKeyTellsKeysFromPaths(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, dir := range []string{"vault", "q"} {
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile("productionRedisPasswordOfPeer123", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	_, err := os.Stat("/usr")
	hasUsr := err == nil
	for _, tt := range []struct {
		name, value string
		want        bool
	}{
		{"an absolute path", "/run/secrets/peer/redis/password", false},
		{"a relative path", "secrets/peer/redis/password12345", false},
		{"a missing top directory", "/nowhere/secrets/peer/redis/pass", false},
		{"capitalized names", "/Volumes/Secrets/Peer/Redis/Pass", false},
		{"a name in capitals", "/nowhere/secrets/peer/PASSWORD01", false},
		{"a name in camel case", "/nowhere/peer/redisPasswordFile2", false},
		{"a doubled slash", "/nowhere/secrets//redis/password", false},
		{"a generated name in a directory that exists", "vault/x7KqP2mZ9aBvR4tYw8LcN3dHs6", false},
		{"a generated name below /usr", "/usr/x7KqP2mZ9aBvR4tYw8LcN3dHs6J", !hasUsr},
		{"a padded name in a directory that exists", "vault/x7KqP2mZ9aBvR4tQ==", false},
		{"a file that exists", "productionRedisPasswordOfPeer123", false},

		{"16 bytes", "x7KqP2mZ9aBvR4tYw8LcNQ==", true},
		{"24 bytes", "x7KqP2mZ9aBvR4tYw8LcN3dHs6JfE1uG", true},
		{"32 bytes", "x7KqP2mZ9aBvR4tYw8LcN3dHs6JfE1uGo5XiT0bVk+A=", true},
		{"16 bytes with slashes", "/7KqP2mZ9/BvR4tYw8LcNQ==", true},
		{"24 bytes with slashes", "x7Kq/2mZ9aBvR4t/w8LcN3dHs6JfE1uG", true},
		{"32 bytes with slashes", "/7KqP2mZ9aBvR4t/w8LcN3dHs6JfE1uGo5XiT0bVk+A=", true},
		{"a key that starts with a slash", "/7KqP2mZ9aBvR4tYw8LcN3dHs6JfE1uG", true},
		{"a key that starts with two slashes", "//KqP2mZ9aBvR4tYw8LcN3dHs6JfE1uG", true},
		{"a key that ends with a slash", "x7KqP2mZ9aBvR4tYw8LcN3dHs6JfE1u/", true},
		{"a key that starts with a short directory", "q/KqP2mZ9aBvR4tYw8LcN3dHs6JfE1uG", true},
		{"a key with its line end", "x7Kq/2mZ9aBvR4tYw8LcN3dHs6JfE1uG\n", true},
		{"a password in hexadecimal", "9f86d081884c7d659a2feaa0c55ad015", true},
	} {
		if key, err := base64.StdEncoding.DecodeString(tt.value); err != nil || len(key)%8 != 0 {
			t.Errorf("%s: %q does not decode to a key, so it tests nothing", tt.name, tt.value)
		}
		if got := IsMisplacedKey(tt.value); got != tt.want {
			t.Errorf("%s: IsMisplacedKey(%q) = %t, want %t", tt.name, tt.value, got, tt.want)
		}
	}
}

func TestRandomKeysAreNotTakenForPaths(t *testing.T) {
	random := rand.NewChaCha8([32]byte{})
	for _, length := range keyLengths {
		key := make([]byte, length)
		for range 5000 {
			_, _ = random.Read(key) // never fails
			if text := base64.StdEncoding.EncodeToString(key); !IsMisplacedKey(text) {
				t.Errorf("IsMisplacedKey(%q) = false, want true", text)
			}
		}
	}
}

// peer lock and peer job use the agent if reading the password fails with a permission error.
func TestPathThatDecodesToAKeyKeepsItsError(t *testing.T) {
	const path = "/run/secrets/peer/redis/password"
	for _, cause := range []error{fs.ErrPermission, fs.ErrNotExist} {
		err := explainOpenError(path, &fs.PathError{Op: "open", Path: path, Err: cause})
		if !errors.Is(err, cause) || !strings.Contains(err.Error(), path) {
			t.Errorf("explainOpenError = %v, want %q and the path", err, cause)
		}
	}
}
