package compat_test

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/peerhq/peer/testcluster"
)

// dropped is the first column of a line that names a subject which the previous release had and
// this release lacks.
const dropped = "-"

// readSnapshot returns all facts of one part of a release.
func readSnapshot(t *testing.T, release, part string) facts {
	t.Helper()
	changes, err := os.ReadFile(filepath.Join("testdata", release, part+".txt"))
	if err != nil {
		t.Fatalf("%v: run go test ./testcluster/compat -run Record -record %s", err, release)
	}
	f := baseline(t, release, part).withChanges(string(changes))
	if len(f) == 0 {
		t.Fatalf("the %s snapshot of %s has no facts", part, release)
	}
	return f
}

// baseline returns the facts that a release inherits from the previous one. Facts about stored
// data are not inherited, because each release wrote its own data.
func baseline(t *testing.T, release, part string) facts {
	t.Helper()
	i := slices.IndexFunc(testcluster.Releases, func(r testcluster.Release) bool { return r.Name == release })
	if i == 0 || part == "stored" {
		return facts{}
	}
	return readSnapshot(t, testcluster.Releases[i-1].Name, part)
}

// changesSince returns one line for each subject that was dropped, added or changed.
func (f facts) changesSince(previous facts) string {
	var text strings.Builder
	for _, subject := range slices.Sorted(maps.Keys(previous)) {
		if _, ok := f[subject]; !ok {
			fmt.Fprintf(&text, "%s\t%s\n", dropped, subject)
		}
	}
	changed := maps.Clone(f)
	for subject, properties := range previous {
		if slices.Equal(f[subject], properties) {
			delete(changed, subject)
		}
	}
	return text.String() + changed.String()
}

// withChanges returns a copy of f to which the output of changesSince has been applied.
func (f facts) withChanges(text string) facts {
	changes := parseFacts(text)
	next := maps.Clone(f)
	for _, subject := range changes[dropped] {
		delete(next, subject)
	}
	delete(changes, dropped)
	maps.Copy(next, changes)
	return next
}

func TestSnapshotStoresOnlyChanges(t *testing.T) {
	previous := facts{"same": {"x"}, "changed": {"x", "y"}, "gone": nil}
	next := facts{"same": {"x"}, "changed": {"y", "z"}, "new": nil}
	const want = "-\tgone\nchanged\ty\tz\nnew\n"
	if got := next.changesSince(previous); got != want {
		t.Errorf("changesSince = %q, want %q", got, want)
	}
	if got := previous.withChanges(want); got.String() != next.String() {
		t.Errorf("withChanges = %q, want %q", got, next)
	}
}

func TestSnapshotReportsRemovalForEveryReleaseThatHadTheSubject(t *testing.T) {
	accepted := readFile(t, "testdata/accepted.txt")
	last := testcluster.Releases[len(testcluster.Releases)-1].Name
	for _, c := range []struct{ part, subject, since string }{
		{"cli", "flag lock --ttl", "v0.1.0"},
		{"cli", "flag lock --expect", "v0.6.0"},
		{"config", "setting key_grace", "v0.1.0"},
		{"config", "setting redis.history", "v0.4.0"},
		{"http", "field GET /v1/locks/{name} 200 $.holder.pid", "v0.1.0"},
		{"http", "field GET /v1/locks/{name} 200 $.holder.host_pid", "v0.9.0"},
	} {
		now := readSnapshot(t, last, c.part)
		delete(now, c.subject)
		want := false
		for _, r := range testcluster.Releases {
			want = want || r.Name == c.since
			prefix := r.Name + " " + c.part + " "
			complaints := compare(accepted, prefix, readSnapshot(t, r.Name, c.part).lostIn(now))
			if got := slices.Contains(complaints, "BREAK "+prefix+c.subject+": removed"); got != want {
				t.Errorf("removing %s breaks %s = %t, want %t", c.subject, r.Name, got, want)
			}
		}
	}
}
