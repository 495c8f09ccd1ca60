package web

import (
	"strconv"
	"strings"
)

// A Message is text in which the page shows suggested commands as code.
type Message []Phrase

// A Phrase is prose followed by a command. Either may be empty.
type Phrase struct {
	Key  string `json:"key"`
	Text string `json:"text"`
	Code string `json:"code"`
}

// plainMessage returns s without any code. Use it for text that may contain the name of a lock or
// an election, so that a name with backticks cannot pose as a suggested command.
func plainMessage(s string) Message { return Message{{Key: "0", Text: sanitize(s)}} }

// parseAdvice returns s with each part between backticks as code. A command from package hint
// never contains a backtick.
func parseAdvice(s string) (out Message) {
	for s != "" {
		text, rest, _ := strings.Cut(s, "`")
		code, rest, closed := strings.Cut(rest, "`")
		if !closed {
			text = s
			code = ""
		}
		out = append(out, Phrase{Key: strconv.Itoa(len(out)), Text: sanitize(text), Code: sanitize(code)})
		s = rest
	}
	return out
}
