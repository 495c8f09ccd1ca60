package crontab

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

func (p *parser) advise(line int, text, fix string) {
	p.Advice = append(p.Advice, Mistake{Line: line, Text: text, Fix: fix})
}

func (p *parser) adviseOnVariable(name, value string) {
	switch {
	case name == "MAILTO" && value != "":
		p.advise(p.line, "MAILTO does not choose the recipient here, because cron sends the mail", "set it in the crontab that runs `peer cron`")
	case strings.HasPrefix(name, "PEER_"):
		p.advise(p.line, fmt.Sprintf("%.80s applies to the commands below it, but not to their locks", name), "set it in the crontab that runs `peer cron`")
	}
}

// notPipes matches what may contain a | that is no pipe: an escaped character, a quoted string, and ||.
var notPipes = regexp.MustCompile(`\\.|'[^']*'|"(\\.|[^"\\])*"|\|\||>\|`)

func (p *parser) adviseOnJob(job Job) {
	if !strings.Contains(job.Command, "|") || strings.Contains(job.Command, "pipefail") {
		return
	}
	isPipeline := strings.Contains(notPipes.ReplaceAllString(job.Command, ""), "|")
	if isPipeline && !strings.Contains(job.Vars.Get("SHELLOPTS"), "pipefail") {
		p.advise(job.Line, job.Name+" counts as a success even if an early command of its pipeline fails",
			"begin the command with `set -o pipefail;`, under SHELL=/bin/bash")
	}
}

// adviseOnFirstJob looks at the job with the fewest variables, and then puts all advice in order.
func (p *parser) adviseOnFirstJob() {
	if len(p.Jobs) == 0 {
		return
	}
	first := p.Jobs[0]
	for _, example := range []string{"SHELL=/bin/sh", "PATH=/usr/local/bin:/usr/bin:/bin"} {
		if name, _, _ := strings.Cut(example, "="); first.Vars.Get(name) == "" {
			p.advise(first.Line, fmt.Sprintf("the file sets no %s for %s, so a run by hand would use yours instead of cron's", name, first.Name),
				"begin the file with a line such as "+example)
		}
	}
	slices.SortStableFunc(p.Advice, func(a, b Mistake) int { return cmp.Compare(a.Line, b.Line) })
}
