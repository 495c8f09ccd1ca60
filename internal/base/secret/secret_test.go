//go:build unix

package secret

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/peerhq/peer/internal/testkit/slow"
)

func writeSecret(t *testing.T, content string, mode fs.FileMode) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(path, mode); err != nil {
		t.Fatal(err)
	}
	return path
}

type fakeFileInfo struct {
	fs.FileInfo
	mode fs.FileMode
	uid  uint32
}

func (f fakeFileInfo) Mode() fs.FileMode { return f.mode }
func (f fakeFileInfo) Sys() any          { return &syscall.Stat_t{Uid: f.uid} }

func TestHasPrivateModeAllowsGroupReadOnlyForRootOwnedFiles(t *testing.T) {
	for f, want := range map[fakeFileInfo]bool{
		{mode: 0o600, uid: 1000}: true,
		{mode: 0o400, uid: 1000}: true,
		{mode: 0o640, uid: 1000}: false,
		{mode: 0o604, uid: 1000}: false,
		{mode: 0o640}:            true,
		{mode: 0o440}:            true,
		{mode: 0o660}:            false,
		{mode: 0o644}:            false,
		{mode: 0o602}:            false,
	} {
		if got := hasPrivateMode(f); got != want {
			t.Errorf("hasPrivateMode(mode %04o, uid %d) = %v, want %v", f.mode, f.uid, got, want)
		}
	}
}

func TestSecretMountsAreRecognized(t *testing.T) {
	const table = `1 0 0:50 / / ro,relatime master:1 - overlay overlay rw,lowerdir=/l
2 1 0:51 / /etc/peer/keys ro,relatime - tmpfs tmpfs rw,size=65536k
3 1 0:52 / /tmp rw,nosuid - tmpfs tmpfs rw
4 1 8:1 /srv/app/key /run/secrets/gossip\040key ro,relatime - ext4 /dev/sda1 rw
5 1 0:53 / /run/credentials/peer.service ro,nosuid,nodev,noexec - ramfs ramfs rw,mode=700
6 2 8:1 /srv/disk /etc/peer/keys/disk ro,relatime - ext4 /dev/sda1 rw
7 1 0:54 / /covered ro - tmpfs tmpfs rw
8 7 0:55 / /covered rw - tmpfs tmpfs rw
`
	for path, want := range map[string]bool{
		"/etc/peer/keys/..2026_01_01/key":   true,  // Kubernetes
		"/run/secrets/gossip key":           true,  // Docker Compose
		"/run/credentials/peer.service/key": true,  // systemd
		"/etc/peer/key":                     false, // an ordinary read-only disk, as under ProtectSystem
		"/etc/peer/keys.old":                false,
		"/etc/peer/keys/disk/key":           false,
		"/tmp/key":                          false,
		"/covered/key":                      false,
	} {
		if got := isSecretMountIn(table, path); got != want {
			t.Errorf("isSecretMountIn(%s) = %v, want %v", path, got, want)
		}
	}
}

// Read recognizes real secret mounts. The test creates them by running itself in a mount namespace.
func TestReadAcceptsRealSecretMounts(t *testing.T) {
	if dir := os.Getenv("PEER_TEST_MOUNTS"); dir != "" {
		for name, private := range map[string]bool{"volume/key": true, "single": true, "source": false} {
			if _, err := Read(filepath.Join(dir, name)); (err == nil) != private {
				t.Errorf("Read(%s) = %v, want success = %v", name, err, private)
			}
		}
		return
	}
	slow.Test(t)
	if err := exec.Command("unshare", "-rm", "true").Run(); err != nil && !strings.Contains(os.Getenv("PEER_TEST_REQUIRE"), "netns") {
		t.Skip("no mount namespace:", err)
	}
	cmd := exec.Command("unshare", "-rm", "sh", "-ec", `
		cd "$PEER_TEST_MOUNTS"; umask 022
		mkdir volume; mount -t tmpfs none volume
		mkdir volume/..v1; echo a >volume/..v1/key; ln -s ..v1 volume/..data; ln -s ..data/key volume/key
		mount -o remount,bind,ro volume
		echo a >source; touch single; mount --bind source single
		exec "$0" -test.run '^TestReadAcceptsRealSecretMounts$'`, os.Args[0])
	cmd.Env = append(os.Environ(), "PEER_TEST_MOUNTS="+t.TempDir())
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("the test failed in its mount namespace: %v\n%s", err, out)
	}
}

func TestPasswordAndTokenAreDecodedAndTrimmed(t *testing.T) {
	for _, c := range []struct{ content, password, token string }{
		{"s3cret", "s3cret", "s3cret"},
		{"s3cret\n", "s3cret", "s3cret"},
		{"\r\ns3cret\r\n\r\n", "s3cret", "s3cret"},
		{"\ufeffs3cret\r\n", "s3cret", "s3cret"},
		{"\xff\xfes\x00\xe9\x00\r\x00\n\x00", "sé", "sé"},
		{"\xfe\xff\x00s\x00\xe9", "sé", "sé"},
		{" two words \n", " two words ", "two words"},
		{"two\nlines\n", "two\nlines", ""},
		{"caf\xe9", "caf\xe9", ""},
		{"\n", "", ""},
	} {
		path := writeSecret(t, c.content, 0o600)
		if got, err := ReadPassword(path); got != c.password || err != nil {
			t.Errorf("ReadPassword(file containing %q) = %q, %v, want %q", c.content, got, err, c.password)
		}
		if got, err := Token(path); got != c.token || (err == nil) != (c.token != "") {
			t.Errorf("token read from a file containing %q = %q (error %v), want %q", c.content, got, err, c.token)
		}
	}
}

func TestErrorsNameTheFix(t *testing.T) {
	dir := t.TempDir()
	open := writeSecret(t, "CANARY", 0o644)
	for _, err := range []error{
		os.Symlink(open, dir+"/link"), os.Symlink("..data/key", dir+"/dangling"), syscall.Mkfifo(dir+"/pipe", 0o600),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	for path, want := range map[string]string{
		open:              "(mode 0644): chmod 600 " + open,
		dir + "/link":     "chmod 600 " + dir + "/link",
		dir + "/dangling": "a link to ..data/key, which is missing",
		dir + "/pipe":     "use a regular file",
		dir:               "use the path of the file itself",
		writeSecret(t, strings.Repeat("CANARY", maxBytes), 0o600): "larger than 1048576 bytes",
	} {
		b, err := ReadRegular(path)
		if b != nil || err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "CANARY") {
			t.Errorf("ReadRegular(%s) = %v, want an error containing %q and none of the secret", path, err, want)
		}
	}
	if token, err := Token(open); token != "CANARY" {
		t.Errorf("Token(world-readable file) = %q, %v, want the token \"CANARY\"", token, err)
	}
}
