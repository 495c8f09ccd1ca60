package selector_test

import (
	"fmt"
	"testing"

	"github.com/peerhq/peer/selector"
)

func TestPolicyNamesRoundTripThroughParsePolicy(t *testing.T) {
	for p := selector.RoundRobin; p <= selector.Fastest; p++ {
		got, err := selector.ParsePolicy(p.String())
		if err != nil || got != p {
			t.Errorf("ParsePolicy(%v) = %v, %v, want the same policy", p, got, err)
		}
	}
	if _, err := selector.ParsePolicy("quickest"); err == nil {
		t.Error("ParsePolicy(unknown name) succeeded, want an error")
	}
	if got := fmt.Sprint(selector.Policy(-1), selector.Fastest+1, selector.Tier(-1)); got != "Policy(-1) Policy(7) Tier(-1)" {
		t.Errorf("unknown values print as %q, want Policy(-1) Policy(7) Tier(-1)", got)
	}
}
