package crontab

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/peerhq/peer/cmd/peer/internal/environ"
	"github.com/peerhq/peer/internal/app/jobs/schedule"
	"github.com/peerhq/peer/lockclient"
)

// blanks separate the fields of a line.
const blanks = " \t"

// A marker is a comment that names the next job line.
type marker struct {
	line    int
	name    string
	flags   []string
	isValid bool // otherwise its mistake has been reported
}

// A parser holds what the lines so far mean for the next one.
type parser struct {
	File
	host   Host
	line   int
	zone   schedule.Zone
	vars   environ.List
	broken []brokenVariable
	marker *marker        // the one that still lacks its line
	named  map[string]int // the line of each name's first marker

	next         string // the text of the line after this one
	continuation int    // the line after the last job that ends in a backslash
}

// Parse parses the text of a file.
func Parse(text string, h Host) File {
	p := &parser{host: h, zone: h.Zone, named: map[string]int{}}
	for text != "" {
		var line string
		line, text = cutLine(text)
		p.next, _ = cutLine(text)
		p.line++
		p.parseLine(line)
		if len(p.named) > MaxJobs || len(p.Mistakes) > MaxJobs {
			return refused(fmt.Sprintf("the file has more than %d jobs or mistakes", MaxJobs), "check that it is a crontab, or split it")
		}
	}
	p.dropMarker()
	slices.SortStableFunc(p.Mistakes, func(a, b Mistake) int { return cmp.Compare(a.Line, b.Line) })
	p.adviseOnFile()
	return p.File
}

func cutLine(text string) (line, rest string) {
	line, rest, _ = strings.Cut(text, "\n")
	return strings.TrimLeft(strings.TrimRight(line, "\r"), blanks), rest
}

var strayReturn = Mistake{Text: "the line contains a carriage return, which does not end it", Fix: "save the file with Unix or Windows line endings"}

var markerPattern = regexp.MustCompile(`^(?i)#[\s\p{Zs}]*peer[\s\p{Zs}]*:`)

func (p *parser) parseLine(line string) {
	switch {
	case strings.TrimSpace(line) == "":
	case line[0] == '#' && strings.Contains(line, "\r"):
		p.report(strayReturn.Text, strayReturn.Fix)
	case line[0] == '#':
		if start := markerPattern.FindString(line); start != "" {
			p.parseMarker(strings.Fields(line[len(start):]))
		}
	case isAssignment(line):
		p.parseAssignment(line)
	default:
		p.parseJob(line)
	}
}

func (p *parser) report(text, fix string) {
	p.Mistakes = append(p.Mistakes, Mistake{Line: p.line, Text: text, Fix: fix})
}

func (p *parser) parseMarker(words []string) {
	p.dropMarker()
	p.marker = &marker{line: p.line}
	if len(words) == 0 || strings.HasPrefix(words[0], "-") {
		p.report("the marker does not begin with a name", "write `# peer: NAME`, followed by any flags")
		return
	}
	name := words[0]
	isOdd := func(r rune) bool { return !unicode.IsGraphic(r) || r == '"' || r == '\'' }
	switch {
	case len(name) > lockclient.MaxName || !utf8.ValidString(name) || strings.ContainsFunc(name, isOdd):
		p.report(fmt.Sprintf("%.40q cannot be a job's name", name), fmt.Sprintf("use one word of at most %d bytes, without quotes", lockclient.MaxName))
	case p.named[name] != 0:
		p.report(fmt.Sprintf("the name %s is already used in line %d, so this job does not run", name, p.named[name]), "give each job its own name")
	default:
		p.named[name] = p.line
		p.marker = &marker{line: p.line, name: name, flags: words[1:], isValid: true}
	}
}

// dropMarker reports a marker that no job line has followed.
func (p *parser) dropMarker() {
	if m := p.marker; m != nil && m.isValid {
		p.Mistakes = append(p.Mistakes, Mistake{
			Line: m.line, Job: m.name, Text: "no job line follows the marker of " + m.name,
			Fix: "put the job's line below it, or remove the marker; to pause a job, use `peer suspend`",
		})
	}
	p.marker = nil
}

func (p *parser) parseJob(line string) {
	m := cmp.Or(p.marker, &marker{})
	p.marker = nil
	job := Job{Name: m.name, Line: p.line, Flags: m.flags, Vars: slices.Clip(p.vars)}
	if endsInBackslash(line) {
		p.continuation = p.line + 1
	}
	mistake := p.readJob(&job, line)
	switch {
	case mistake.Text != "":
		mistake.Line = p.line
	case m.line == 0:
		mistake = Mistake{Line: p.line, Text: "the job has no name", Fix: "put a line such as `# peer: backup` above it"}
	case !m.isValid:
		return
	case len(job.Flags) > 0:
		if err := p.host.CheckFlags(job); err != nil {
			mistake = Mistake{Line: m.line, Text: fmt.Sprintf("in the marker of %s: %.300v", job.Name, err)}
		}
	}
	if mistake.Text != "" {
		mistake.Job = job.Name
		p.Mistakes = append(p.Mistakes, mistake)
		return
	}
	p.Jobs = append(p.Jobs, job)
	p.adviseOnJob(job)
}

// runsPeerJob matches a command that begins with `peer job`.
var runsPeerJob = regexp.MustCompile(`^(\S*/)?peer\s+job\s`)

// readJob fills in the schedule, the command and the input of job. It returns a Mistake without text if line has none.
func (p *parser) readJob(job *Job, line string) Mistake {
	if mistake := checkText(line); mistake.Text != "" {
		return mistake
	}
	fields, rest := cutSchedule(line)
	if fields[0] == "@reboot" {
		return Mistake{Text: "@reboot has no time that the hosts share", Fix: "keep this line in each host's own crontab"}
	}
	var err error
	if job.Schedule, err = p.zone.ParseCrontab(fields); err != nil {
		return Mistake{Text: fmt.Sprintf("%.200v", err), Fix: "write five fields and a command, as in `0 3 * * 1-5 backup`"}
	}
	job.Command, job.Input = splitCommand(rest)
	first, arguments := cutWord(job.Command)
	switch {
	case first == "" || first[0] == '#':
		return Mistake{Text: "the line has no command", Fix: "write the command after the schedule"}
	case endsInBackslash(line):
		return Mistake{Text: "the line ends in a backslash, but a crontab does not join lines", Fix: "write the job on one line"}
	case mayContinueJob(p.next):
		return Mistake{Text: "the job does not run, because the next line may be a part of it", Fix: "write the job on one line"}
	case first == "*" || first == "?":
		return Mistake{Text: "the schedule has more than five fields", Fix: "leave out the seconds or the year"}
	case runsPeerJob.MatchString(job.Command):
		return Mistake{Text: "the line runs `peer job`, although it is a job already", Fix: "keep only the command, and move the flags to the marker"}
	case arguments != "" && p.host.IsUserColumn(first, *job):
		return Mistake{
			Text: fmt.Sprintf("%s is a user and not a command, but this file has no column for a user", first),
			Fix:  "remove that word, and run `peer cron` from that user's crontab; if it is a program, write its full path",
		}
	}
	job.isRedirectedAlone = isRedirectedAlone(job.Command)
	job.Command = inForeground(job.Command)
	return p.checkVariables()
}

func endsInBackslash(line string) bool {
	return strings.HasSuffix(strings.TrimRight(line, blanks), `\`)
}

// likeSchedule matches a line that begins with a nickname or two fields of a schedule, even if their values are wrong.
var likeSchedule = regexp.MustCompile(`^(@[a-zA-Z]+|[\d*~][\d*~,/-]*[ \t]+[\d*~][\d*~,/-]*)([ \t]|$)`)

// mayContinueJob reports whether line, which follows a job, may be the rest of its command, as after an editor's line wrap.
func mayContinueJob(line string) bool {
	return strings.TrimSpace(line) != "" && line[0] != '#' && !isAssignment(line) && !likeSchedule.MatchString(line)
}

// checkText returns the mistake of a line that no program could be given.
func checkText(line string) Mistake {
	switch {
	case len(line) > MaxLine:
		return Mistake{Text: fmt.Sprintf("the line is longer than %d KiB", MaxLine>>10), Fix: "move its text into a script"}
	case strings.Contains(line, "\x00"):
		return Mistake{Text: "the line contains a NUL byte", Fix: "save the file as UTF-8"}
	}
	return Mistake{}
}

// cutSchedule returns up to five fields, or a nickname, and the rest of line, which must not be empty.
func cutSchedule(line string) (fields []string, rest string) {
	count := 5
	if line[0] == '@' {
		count = 1
	}
	for rest = line; rest != "" && len(fields) < count; {
		var field string
		field, rest = cutWord(rest)
		fields = append(fields, field)
	}
	return fields, rest
}

func cutWord(text string) (word, rest string) {
	if i := strings.IndexAny(text, blanks); i >= 0 {
		return text[:i], strings.TrimLeft(text[i:], blanks)
	}
	return text, ""
}

var inputEscapes = strings.NewReplacer(`\%`, "%", "%", "\n")

// splitCommand splits text at the first % that no backslash escapes. In the command, Debian's cron also turns two
// backslashes into one. In the input it does not.
func splitCommand(text string) (command, input string) {
	var b strings.Builder
	for ; text != "" && text[0] != '%'; text = text[1:] {
		if strings.HasPrefix(text, `\%`) || strings.HasPrefix(text, `\\`) {
			text = text[1:]
		}
		b.WriteByte(text[0])
	}
	input = inputEscapes.Replace(strings.TrimPrefix(text, "%"))
	if input != "" && !strings.HasSuffix(input, "\n") {
		input += "\n"
	}
	return b.String(), input
}
