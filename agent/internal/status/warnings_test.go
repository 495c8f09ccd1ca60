package status

import (
	"testing"

	"github.com/peerhq/peer/cluster"
)

func TestMemberNameCaseCollisionWarns(t *testing.T) {
	warned := func(ms ...cluster.Member) (out []string) {
		for _, w := range nameCaseWarnings(&cluster.View{Members: ms}) {
			if w.Code != "name_case" || w.Fix == "" {
				t.Errorf("warning = %+v, want code name_case and a fix", w)
			}
			out = append(out, w.Text)
		}
		return out
	}
	if got := warned(memberInState("Web", cluster.Alive, ""), memberInState("web", cluster.Suspect, ""), memberInState("db", cluster.Alive, "")); len(got) != 1 ||
		got[0] != "the names of the live members Web and web differ only in case, which DNS ignores" {
		t.Errorf("warnings for Web and web = %q, want one about case", got)
	}
	if got := warned(memberInState("Web", cluster.Alive, ""), memberInState("web", cluster.Failed, ""), memberInState("x", cluster.Alive, ""), memberInState("x", cluster.Alive, "")); got != nil {
		t.Errorf("warnings for a failed member and for identical names = %q, want none", got)
	}
}
