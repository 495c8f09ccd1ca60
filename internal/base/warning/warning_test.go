package warning

import "testing"

func TestEveryRowHasWhatItsSeverityNeeds(t *testing.T) {
	for _, f := range All() {
		isProblem := f.Severity >= Attention
		switch {
		case f.Meaning == "":
			t.Errorf("%s has no meaning", f.Code)
		case isProblem != (f.Rank != 0):
			t.Errorf("%s has the severity %d and the rank %d, want a rank exactly for a problem", f.Code, f.Severity, f.Rank)
		case isProblem && f.Kind == "" && f.Headline == "":
			t.Errorf("%s is a problem, but has neither a kind of subject nor a clause for the headline", f.Code)
		case f.HiddenBy != "" && Of(f.HiddenBy).Severity < f.Severity:
			t.Errorf("%s is hidden by the milder %s, which would improve the verdict", f.Code, f.HiddenBy)
		case Of(f.HiddenBy).HiddenBy != "":
			t.Errorf("%s is hidden by %s, which may be hidden itself", f.Code, f.HiddenBy)
		}
	}
}
