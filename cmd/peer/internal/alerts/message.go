package alerts

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/peerhq/peer/cmd/peer/internal/output"
)

const (
	maxLine       = 998 // bytes; a mail server may bounce a message with a longer line
	maxSubjectKey = 60  // keeps most subjects within the 78 characters of a header's line
)

// A Message is what a Command delivers.
type Message struct {
	Subject string // one line of ASCII, which every mail server accepts in a header
	Body    string
}

// messageOf returns the lines of changes, with the most urgent first in case a chat cuts the rest. It is empty if all
// changes are silent.
func messageOf(changes []change) Message {
	changes = slices.DeleteFunc(slices.Clone(changes), func(c change) bool { return c.verb == silent })
	if len(changes) == 0 {
		return Message{}
	}
	slices.SortStableFunc(changes, func(a, b change) int { return cmp.Compare(a.urgency(), b.urgency()) })
	var body strings.Builder
	for _, c := range changes {
		fmt.Fprintln(&body, c)
	}
	subject := fmt.Sprintf("peer: %s %s", changes[0].verb, shorten(strings.Map(toASCII, output.Cell(changes[0].alert.Key)), maxSubjectKey))
	if len(changes) > 1 {
		subject += fmt.Sprintf(" and %d more", len(changes)-1)
	}
	return Message{subject, body.String()}
}

// urgency puts new problems before reminders, so that old outages cannot crowd out the news.
func (c change) urgency() int {
	rank := 2 * slices.Index([]verb{problem, still, resolved, notice}, c.verb)
	if !c.isOutage {
		rank++
	}
	return rank
}

func toASCII(r rune) rune {
	if r > '~' {
		return '?'
	}
	return r
}

// String returns the line of c. If that is too long, the text and the fix each keep at least half of the room.
func (c change) String() string {
	head := fmt.Sprintf("%s %s: ", c.verb, shorten(output.Cell(c.alert.Key), maxLine*2/3))
	text := output.Cell(c.text)
	fix := ""
	if c.alert.Fix != "" && !c.ends {
		fix = "; fix: " + output.Cell(c.alert.Fix)
	}
	room := maxLine - len(head)
	fix = shorten(fix, max(room/2, room-len(text)))
	return head + shorten(text, room-len(fix)) + fix
}

// shorten cuts text between two characters, so that it has at most limit bytes.
func shorten(text string, limit int) string {
	const mark = "..."
	if len(text) <= limit {
		return text
	}
	return strings.ToValidUTF8(text[:limit-len(mark)], "") + mark
}
