package testcluster

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/peerhq/peer/testcluster/testenv"
)

// A Release is a published version of peer.
type Release struct{ Name, Commit string }

// Releases lists all releases, the oldest first. testcluster/compat checks that this tree
// stays compatible with each of them.
var Releases = []Release{
	{"v0.1.0", "f41f255cf5942bc7288539604c6aacf1ee95a2b1"},
	{"v0.2.0", "74e1a443fd470477b40437144df294c49aa0b42c"},
	{"v0.3.0", "76473201d4ed7651366a953e9a1e5d1357329636"},
	{"v0.4.0", "f058cd4f3a28acfbe2f603bff6f15c8885e8f04a"},
	{"v0.5.0", "7e2c890b93a5c493a4467a94996496b64d8e11df"},
	{"v0.6.0", "f2c90a366e52c8b953babe9212c2a7e6023f6e66"},
	{"v0.7.0", "3c678955fa80799fa851e80d74037ae1855ca613"},
	{"v0.8.0", "2d08415dc71ae2e908ba78c1602d2900cc157a87"},
	{"v0.9.0", "aa543d27f0cef1d7eb24b0e5d18ee268025bf9d1"},
	{"v0.10.0", "b077b3134727bab186abc9f1bb2f6498a00dbfbb"},
	{"v0.11.0", "f8c9cceb14f63b239f9b7c46cb88a4bb672b8565"},
	{"v0.12.0", "40cda5a41857b5838cbee1e12ea81dd7f364a92c"},
	{"v0.13.0", "5f3e3871493d54ad5887db879816adc30317d9ae"},
	{"v0.14.0", "00fcb8996a5dd05ccdd7e717ecdc356179fec756"},
	{"v0.15.0", "0c4e8652ae09bc91e88d29990ea93e294803e82e"},
	{"v0.16.0", "3a4c10b5a67a6927f724391f5a78c9543624334c"},
}

// LastRelease returns the newest release. Tests upgrade from it and roll back to it.
func LastRelease() Release { return Releases[len(Releases)-1] }

// ReleaseNamed returns the release with this name, such as "v0.3.0". It panics if there is none.
func ReleaseNamed(name string) Release { return ReleasesSince(name)[0] }

// ReleasesSince returns the release with this name and all later ones. It panics if there is none.
func ReleasesSince(name string) []Release {
	i := slices.IndexFunc(Releases, func(r Release) bool { return r.Name == name })
	if i < 0 {
		panic("no release is named " + name)
	}
	return Releases[i:]
}

// Source returns a directory with the source of r. If the git history lacks r's commit, the
// test is skipped, or fails if PEER_TEST_REQUIRE lists "history".
func (r Release) Source(t testing.TB) string {
	t.Helper()
	return r.cached(t, "src", func(path string) {
		top, err := exec.Command("git", "rev-parse", "--show-toplevel").Output()
		if err != nil || exec.Command("git", "cat-file", "-e", r.Commit+"^{commit}").Run() != nil {
			testenv.Unavailable(t, "history", "the history of this tree lacks the release "+r.Name+": run git fetch --unshallow")
		}
		runIn(t, strings.TrimSpace(string(top)), "git", "archive", "--prefix", "src/", "--output", path+".tar", r.Commit)
		runIn(t, filepath.Dir(path), "tar", "-xf", path+".tar")
	})
}

// Binary returns the path of the peer binary of r, which it builds from [Release.Source].
func (r Release) Binary(t testing.TB) string {
	t.Helper()
	return r.cached(t, "peer", func(path string) {
		runIn(t, r.Source(t), "go", "build", "-buildvcs=false", "-o", path, "./cmd/peer")
	})
}

// cached returns the path of name in the user's cache directory, and calls create if it is not
// there. The result is renamed into place atomically, because the tests of several packages may
// create it concurrently.
func (r Release) cached(t testing.TB, name string, create func(path string)) string {
	t.Helper()
	cache, err := os.UserCacheDir()
	if err != nil {
		cache = t.TempDir()
	}
	dir := filepath.Join(cache, "peer-test", r.Commit)
	path := filepath.Join(dir, name)
	if _, err := os.Stat(path); err == nil {
		return path
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	scratch, err := os.MkdirTemp(dir, "")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(scratch)
	create(filepath.Join(scratch, name))
	if err := os.Rename(filepath.Join(scratch, name), path); err != nil && !os.IsExist(err) {
		t.Fatal(err)
	}
	return path
}

func runIn(t testing.TB, dir string, line ...string) {
	t.Helper()
	cmd := exec.Command(line[0], line[1:]...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
}
