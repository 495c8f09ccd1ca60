package crontab

import (
	"cmp"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
)

// This file has the little that the package must know of the shell's syntax.

var (
	quotedText = regexp.MustCompile(`\\.|'[^']*'|"(\\.|[^"\\])*"`)
	comment    = regexp.MustCompile(`[ \t;&]#`)
	// finalAmpersand leaves out the operators &&, >&, <&, |& and ;&.
	finalAmpersand = regexp.MustCompile(`[^&<>|;]&[ \t]*$`)
	pipe           = regexp.MustCompile(`[^|>]\|[^|]`)
)

// syntaxOf returns command without its comment, and with an x for each byte that is quoted or escaped.
func syntaxOf(command string) string {
	masked := quotedText.ReplaceAllStringFunc(command, func(text string) string { return strings.Repeat("x", len(text)) })
	if at := comment.FindStringIndex(masked); at != nil {
		return masked[:at[0]+1]
	}
	return masked
}

// setsid matches the command with which a line starts a daemon.
var setsid = regexp.MustCompile(`(^|[\s;&|(/])setsid\s`)

// inForeground drops a final &, so that the work is the job and its status counts. A daemon keeps its &, because the job
// would otherwise wait for it.
func inForeground(command string) string {
	syntax := syntaxOf(command)
	if !finalAmpersand.MatchString(syntax) || setsid.MatchString(syntax) {
		return command
	}
	return command[:strings.LastIndexByte(syntax, '&')]
}

var (
	// substitution matches the parts of a word that may contain operators, and a redirection to a descriptor.
	substitution    = regexp.MustCompile("\\$\\([^()]*\\)|`[^`]*`|[<>]&")
	redirectedAlone = regexp.MustCompile(`^[^;&|()]*[^;&|() \t][ \t]*&>>?[ \t]*[^;&|()<> \t]+[ \t]*$`)
)

// hasBashRedirection reports whether command has &> or &>>. Debian's sh reads those as an & that ends a command.
func hasBashRedirection(command string) bool {
	return strings.Contains(command, "&>") && strings.Contains(syntaxOf(command), "&>") // the first test is much faster
}

// isRedirectedAlone reports whether command is one simple command that ends in such a redirection, and starts no daemon.
func isRedirectedAlone(command string) bool {
	if !hasBashRedirection(command) {
		return false
	}
	syntax := syntaxOf(command)
	return redirectedAlone.MatchString(substitution.ReplaceAllString(syntax, "x")) && !setsid.MatchString(syntax)
}

// mayBeDash reports whether shell is one of the names of Debian's sh. The empty name stands for the default.
func mayBeDash(shell string) bool {
	name := path.Base(cmp.Or(shell, "sh"))
	return name == "sh" || name == "dash"
}

// awaitBackground follows a command that the shell may have put in the background, and passes on its failure.
const awaitBackground = `
set -- $?; [ -z "$!" ] || wait "$!" || exit; exit "$1"`

// Script returns the text that shell runs for the job.
func (j Job) Script(shell string) string {
	if !j.isRedirectedAlone {
		return j.Command
	}
	program, _ := filepath.EvalSymlinks(shell) // on many systems, sh is bash
	if !mayBeDash(cmp.Or(program, shell)) {
		return j.Command
	}
	return j.Command + awaitBackground
}

func hasPipeline(command string) bool { return pipe.MatchString(syntaxOf(command)) }

var (
	// flockOptionWithValue matches an option of flock(1) whose value is the next word.
	flockOptionWithValue = regexp.MustCompile(`^(-[a-zA-Z]*[wE]|--timeout|--wait|--conflict-exit-code)$`)
	descriptor           = regexp.MustCompile(`^\d+$`)
)

// flockFiles returns the files that job's line passes to flock(1).
func flockFiles(job Job) (files []string) {
	expanded := os.Expand(job.Command, func(name string) string { return cmp.Or(job.Vars.Get(name), "$"+name) })
	words := strings.FieldsFunc(expanded, func(r rune) bool { return strings.ContainsRune(blanks+`;&|()'"`, r) })
	wantsFile := false
	for i, word := range words {
		switch {
		case !wantsFile:
			wantsFile = path.Base(word) == "flock"
		case word[0] == '-' || flockOptionWithValue.MatchString(words[i-1]):
		case descriptor.MatchString(word):
			wantsFile = false
		default:
			wantsFile = false
			files = append(files, path.Clean(word))
		}
	}
	return files
}
