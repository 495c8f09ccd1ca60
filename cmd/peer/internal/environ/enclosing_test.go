package environ_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/peerhq/peer/cmd/peer/internal/environ"
)

func TestEnclosingLocksArePassedToChildrenInTheEnvironment(t *testing.T) {
	const maxEnclosing = 32
	var env environ.List
	for i := range maxEnclosing + 2 {
		env = append(env.ForChild(), fmt.Sprint("PEER_LOCK_NAME=a b=", i), fmt.Sprint("PEER_LOCK_FENCE=", 100+i))
	}
	env = env.ForChild() // like a child of peer watch, which holds no lock
	for name, want := range map[string][]int64{"a b=1": nil, "a b=2": {102}, "a b=33": {133}, "a b": nil} {
		if got := env.EnclosingFences(name); !slices.Equal(got, want) {
			t.Errorf("%s: EnclosingFences = %v, want %v", name, got, want)
		}
	}
	if got := (environ.List{"A=1"}).ForChild(); !slices.Equal(got, []string{"A=1"}) {
		t.Errorf("ForChild = %q outside any lock, want only A=1", got)
	}
}
