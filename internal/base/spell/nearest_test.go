package spell_test

import (
	"strings"
	"testing"

	"github.com/peerhq/peer/internal/base/spell"
)

func TestNearestSuggestsClosestWordForTypo(t *testing.T) {
	words := []string{"agent", "lock", "locks", "members", "next", "o", "state", "tag", "wait_replicas"}
	for misspelt, want := range map[string]string{
		"membres": "members", "lcok": "lock", "locsk": "locks", "nxt": "next", "agents": "agent", "member": "members",
		"stat": "state", "tags": "tag", "wait-replica": "wait_replicas",
		"mem": "members", "wait": "wait_replicas", "loc": "lock", "me": "",
		"frobnicate": "", "colour": "", "x": "", "": "", "wait_for_lock": "", strings.Repeat("a", 1<<20): "", // a huge input must not be slow
	} {
		if got := spell.Nearest(misspelt, words); got != want {
			t.Errorf("Nearest(%.20q) = %q, want %q", misspelt, got, want)
		}
	}
}
