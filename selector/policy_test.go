package selector_test

import (
	"fmt"
	"testing"

	"github.com/peerhq/peer/selector"
)

func TestPolicyNames(t *testing.T) {
	for p := selector.RoundRobin; p <= selector.Fastest; p++ {
		got, err := selector.ParsePolicy(p.String())
		if err != nil || got != p {
			t.Errorf("%v: parsed as %v, %v", p, got, err)
		}
	}
	if _, err := selector.ParsePolicy("quickest"); err == nil {
		t.Error("an unknown policy parses")
	}
	if got := fmt.Sprint(selector.Policy(-1), selector.Fastest+1, selector.Tier(-1)); got != "Policy(-1) Policy(7) Tier(-1)" {
		t.Errorf("got %q", got)
	}
}
