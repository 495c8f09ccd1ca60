package crontab

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

func (p *parser) advise(line int, text, fix string) {
	p.Advice = append(p.Advice, Mistake{Line: line, Text: text, Fix: fix})
}

func (p *parser) adviseOnVariable(name string) {
	if strings.HasPrefix(name, "PEER_") {
		p.advise(p.line, fmt.Sprintf("%.80s applies to the commands below it, but not to their locks", name), "set it in the crontab that runs `peer cron`")
	}
}

func (p *parser) adviseOnJob(job Job) {
	if hasBashRedirection(job.Command) && mayBeDash(job.Vars.Get("SHELL")) {
		p.advise(job.Line, job.Name+" uses &>, with which Debian's sh runs a command in the background, and redirects none of its output",
			"write `>>FILE 2>&1` or `>FILE 2>&1` instead, or set SHELL=/bin/bash")
	}
	if !strings.Contains(job.Command, "|") || strings.Contains(job.Command, "pipefail") {
		return
	}
	if hasPipeline(job.Command) && !strings.Contains(job.Vars.Get("SHELLOPTS"), "pipefail") {
		p.advise(job.Line, job.Name+" counts as a success even if an early command of its pipeline fails",
			"begin the command with `set -o pipefail;`, under SHELL=/bin/bash")
	}
}

// adviseOnFile adds the advice that needs all jobs, and puts all advice in order.
func (p *parser) adviseOnFile() {
	p.adviseOnFirstJob()
	p.adviseOnSharedFlocks()
	slices.SortStableFunc(p.Advice, func(a, b Mistake) int { return cmp.Compare(a.Line, b.Line) })
}

func (p *parser) adviseOnSharedFlocks() {
	firstUser := map[string]string{} // a job's name, by the file that it locks
	for _, job := range p.Jobs {
		if !strings.Contains(job.Command, "flock") {
			continue
		}
		for _, file := range flockFiles(job) {
			other := cmp.Or(firstUser[file], job.Name)
			firstUser[file] = other
			if other != job.Name {
				p.advise(job.Line, fmt.Sprintf("%s and %s use one flock file, which does not keep them apart on different hosts", other, job.Name),
					"in both lines, replace flock and its file with `peer lock NAME --`, under a name that no job has")
			}
		}
	}
}

// adviseOnFirstJob looks at the job with the fewest variables.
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
}
