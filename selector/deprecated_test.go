package selector_test

import (
	"testing"

	"github.com/peerhq/peer/selector"
)

func TestDeprecatedPolicyMethodReturnsActivePolicy(t *testing.T) {
	s := selector.New(selector.Config[string]{ID: func(p string) string { return p }, Policy: selector.Weighted})
	own := s.Policy()
	derived := s.With(selector.ByKey).Policy()
	if own != selector.Weighted || derived != selector.ByKey {
		t.Errorf("Policy() = %v, want \"weighted\"; Policy() of the derived selector = %v, want \"by_key\"", own, derived)
	}
}
