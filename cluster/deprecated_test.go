package cluster_test

import (
	"errors"
	"testing"

	"github.com/peerhq/peer/cluster"
)

func TestDeprecatedNamesStillWork(t *testing.T) {
	if cluster.DefaultPort != 7946 || cluster.DefaultLabel != "peer" {
		t.Errorf("DefaultPort, DefaultLabel = %d, %q, want 7946, peer", cluster.DefaultPort, cluster.DefaultLabel)
	}
	if !errors.Is(cluster.ErrSwitching, cluster.ErrSealing) {
		t.Error("ErrSealing does not match ErrSwitching")
	}
	for text, want := range map[string]cluster.Instance{"0123456789abcdef": 0x0123456789abcdef, "0000000000000000": 0, "abc": 0, "0123456789abcdeg": 0} {
		if got, err := cluster.ParseInstance(text); got != want || (err != nil) != (want == 0) {
			t.Errorf("ParseInstance(%q) = %v, %v, want %v", text, got, err, want)
		}
	}
}
