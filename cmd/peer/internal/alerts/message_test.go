package alerts

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/peerhq/peer/internal/app/jobs/jobapi"
)

func TestMessageBeginsWithNewOutagesAndHasASubjectOfOneLine(t *testing.T) {
	line := func(v verb, key string, isOutage bool) change {
		return change{verb: v, alert: jobapi.ToldAlert{Key: key, Fix: "act"}, text: "text", isOutage: isOutage, ends: v == resolved}
	}
	got := messageOf([]change{
		line(resolved, "job/a", false), line(still, "member/b", true), line(silent, "job/c", false), line(problem, "job/d", false),
		line(problem, "service/bücher\r\nBcc: x", true),
	})
	want := Message{
		Subject: "peer: PROBLEM service/b?cher Bcc: x and 3 more",
		Body:    "PROBLEM service/bücher Bcc: x: text; fix: act\nPROBLEM job/d: text; fix: act\nSTILL member/b: text; fix: act\nRESOLVED job/a: text\n",
	}
	if got != want {
		t.Errorf("message = %q, want %q", got, want)
	}
}

func TestLongLineFitsAMailAndKeepsItsFix(t *testing.T) {
	long := strings.Repeat("ü", 1000)
	for _, c := range []struct{ key, text, fix, wantEnd string }{
		{"job/a", long, "act", "...; fix: act"},
		{"job/a", "text", long, "ü..."},
		{"job/" + long[:512], long, "act on " + long, "ü..."},
	} {
		got := change{verb: problem, alert: jobapi.ToldAlert{Key: c.key, Fix: c.fix}, text: c.text}.String()
		isWhole := utf8.ValidString(got) && strings.HasPrefix(got, "PROBLEM "+c.key+": "+c.text[:4]) && strings.Contains(got, "; fix: "+c.fix[:2])
		if len(got) > 998 || len(got) < 990 || !isWhole || !strings.HasSuffix(got, c.wantEnd) {
			t.Errorf("the line has %d bytes, want just up to 998, with its key, its text and its fix: %s", len(got), got)
		}
	}
}
