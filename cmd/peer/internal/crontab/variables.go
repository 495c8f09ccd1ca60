package crontab

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/peerhq/peer/internal/app/jobs/schedule"
)

// assignment captures a shell's `export`, which cron does not know, and the name, which may be in quotes.
var assignment = regexp.MustCompile(`^(export[ \t]+)?("[^"=]+"|'[^'=]+'|[^ \t="']+)[ \t]*=[ \t]*`)

func isAssignment(line string) bool { return assignment.MatchString(line) }

func (p *parser) parseAssignment(line string) {
	match := assignment.FindStringSubmatch(line)
	name := unquote(match[2])
	value, isClosed := parseValue(line[len(match[0]):])
	mistake := checkText(line)
	switch {
	case mistake.Text != "":
	case strings.Contains(line, "\r"):
		mistake = strayReturn
	case p.line == p.continuation:
		mistake = Mistake{Text: fmt.Sprintf("%.80s may be a variable or a part of the job above it", name), Fix: "write the job on one line, without the backslash"}
	case match[1] != "":
		mistake = Mistake{Text: "a crontab has no `export`", Fix: fmt.Sprintf("write %.80s=VALUE", name)}
	case !isClosed:
		mistake = Mistake{Text: fmt.Sprintf("the value of %.80s does not end with its closing quote", name), Fix: "quote all of it, and put any comment on a line of its own"}
	case name == "CRON_TZ":
		mistake = p.setZone(value)
	}
	p.broken = slices.DeleteFunc(p.broken, func(v brokenVariable) bool { return v.name == name })
	if mistake.Text != "" {
		p.report(mistake.Text, mistake.Fix)
		p.broken = append(p.broken, brokenVariable{name, p.line})
		return
	}
	if name != "LOGNAME" { // cron does not let a crontab change it
		p.vars = append(p.vars, name+"="+value)
	}
	p.adviseOnVariable(name)
}

func (p *parser) setZone(name string) Mistake {
	zone, err := p.host.Zone, error(nil)
	if name != "" {
		zone, err = schedule.LoadZone(name)
	}
	if err != nil {
		return Mistake{Text: fmt.Sprintf("the time zone %.80q is unknown", name), Fix: "use a name such as Europe/Berlin, and check that tzdata is installed"}
	}
	p.zone = zone
	return Mistake{}
}

// parseValue returns the value that text stands for, and false if it opens a quote that does not close at its end.
// Debian's cron trims the end of a value even inside quotes, and then removes a second pair of them.
func parseValue(text string) (value string, isClosed bool) {
	text = strings.TrimRight(text, blanks)
	if text == "" || !isQuote(text[0]) {
		return text, true
	}
	value, after, isClosed := strings.Cut(text[1:], text[:1])
	return unquote(strings.TrimRight(value, blanks)), isClosed && after == ""
}

func isQuote(c byte) bool { return c == '"' || c == '\'' }

func unquote(text string) string {
	if len(text) >= 2 && isQuote(text[0]) && text[len(text)-1] == text[0] {
		return text[1 : len(text)-1]
	}
	return text
}

// A brokenVariable is one whose last setting has a mistake.
type brokenVariable struct {
	name string
	line int
}

// checkVariables keeps a job from running below a broken variable. Its line need not mention the variable, because
// programs such as psql read their environment themselves.
func (p *parser) checkVariables() Mistake {
	if len(p.broken) == 0 {
		return Mistake{}
	}
	first := p.broken[0]
	return Mistake{Text: fmt.Sprintf("the job does not run, because it may need %.80s", first.name), Fix: fmt.Sprint("correct line ", first.line)}
}
