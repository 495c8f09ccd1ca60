package sameredis

import (
	"fmt"
	"strings"
	"testing"

	"github.com/peerhq/peer/agent/internal/memberreport"
)

func TestSplitWarningNamesEachPlaceOnce(t *testing.T) {
	for _, tt := range []struct {
		theirs, ours lockPlace
		want         string
	}{
		{lockPlace{"one", ""}, lockPlace{"two", ""}, "its locks are at one, and those of a at two"},
		{lockPlace{"one", ""}, lockPlace{"one", ""}, "both use one, but"},
		{lockPlace{"one", "x:1"}, lockPlace{"one", "y:1"}, "name the primary x:1, and those of a name y:1"},
		{lockPlace{"one", "127.0.0.1:1"}, lockPlace{"one", "127.0.0.1:1"}, "name the primary 127.0.0.1:1, but"},
	} {
		remote := memberreport.Report{RedisPrimary: tt.theirs.primary}
		remote.Locks.Backend.Keyspace = tt.theirs.keyspace
		if got := fmt.Sprint(splitWarning("b", remote, "a", tt.ours)); !strings.Contains(got, tt.want) {
			t.Errorf("with %v there and %v here, the warning is %s, want %q", tt.theirs, tt.ours, got, tt.want)
		}
	}
}
