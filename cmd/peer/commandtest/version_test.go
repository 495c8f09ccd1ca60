package commandtest

import (
	"testing"

	"github.com/peerhq/peer/cmd/peer/internal/cli"
)

func TestVersionOfCombinesSourceAndModuleVersions(t *testing.T) {
	const commit = "20261228033632-0123456789ab"
	for _, c := range []struct{ name, source, module, want string }{
		{"go run or a source archive", "v0.4.0-dev", "(devel)", "v0.4.0-dev"},
		{"no module", "v0.4.0-dev", "", "v0.4.0-dev"},
		{"a clone without tags", "v0.4.0-dev", "v0.0.0-" + commit, "v0.4.0-dev." + commit},
		{"a clone with tags", "v0.4.0-dev", "v0.3.1-0." + commit, "v0.4.0-dev." + commit},
		{"a modified clone", "v0.4.0-dev", "v0.0.0-" + commit + "+dirty", "v0.4.0-dev." + commit + "+dirty"},
		{"a tagged commit", "v0.4.0-dev", "v0.4.0-rc.1", "v0.4.0-rc.1"},
		{"a release from an archive", "v0.4.0", "(devel)", "v0.4.0"},
		{"a release without tags", "v0.4.0", "v0.0.0-" + commit, "v0.4.0"},
		{"a modified release", "v0.4.0", "v0.4.0+dirty", "v0.4.0+dirty"},
	} {
		if got := cli.VersionOf(c.source, c.module); got != c.want {
			t.Errorf("%s: VersionOf = %s, want %s", c.name, got, c.want)
		}
	}
}
