package selector_test

import (
	"testing"

	"github.com/peerhq/peer/selector"
)

func TestDeprecatedPolicy(t *testing.T) {
	s := selector.New(selector.Config[string]{ID: func(p string) string { return p }, Policy: selector.Weighted})
	if own, derived := s.Policy(), s.With(selector.ByKey).Policy(); own != selector.Weighted || derived != selector.ByKey {
		t.Errorf("got %v and %v, want weighted and by_key", own, derived)
	}
}
