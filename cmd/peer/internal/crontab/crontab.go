// Package crontab reads the file of `peer cron`: a user's crontab, in which a marker names each job.
//
//	SHELL=/bin/bash
//	# peer: backup --at-most 6h
//	0 3 * * * pg_dump shop >/backup/shop-$(date +\%F)
//
// Schedules, variables, % and backslashes mean what they mean to Debian's cron, and CRON_TZ what it means to cronie.
// Unlike cron, the package never refuses a whole file for one line: it reports a Mistake, and keeps the jobs that the
// line cannot affect.
// It starts nothing, and what it must know of the host comes through Host.
package crontab

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/peerhq/peer/cmd/peer/internal/environ"
	"github.com/peerhq/peer/internal/app/jobs/schedule"
)

// The limits of a file. One that exceeds MaxSize or MaxJobs has no jobs.
const (
	MaxSize = 1 << 20
	MaxJobs = 1000
	MaxLine = 64 << 10 // half of what Linux allows for one argument or variable
)

// A File is what a crontab says.
type File struct {
	Jobs     []Job
	Mistakes []Mistake // in the order of their lines
	Advice   []Mistake // about lines that work, but perhaps not as their author expects
	Version  Version
}

// A Job is a line that can run, together with its marker and the variables above it.
type Job struct {
	Name     string
	Line     int
	Flags    []string          // the words after the name in the marker
	Schedule schedule.Schedule // in the zone of CRON_TZ, which Schedule.Cron then includes
	Command  string            // for the shell, without a final &
	Input    string            // the text after the first %
	Vars     environ.List      // a later entry replaces an earlier one

	isRedirectedAlone bool // the line is like `backup &>>log`
}

// Environ returns the environment of the job, if peer cron has the environment caller. It always has SHELL.
func (j Job) Environ(caller environ.List) environ.List {
	env := slices.Concat(caller, j.Vars)
	env = append(env, "SHELL="+cmp.Or(env.Get("SHELL"), "/bin/sh"))
	return env.Compact()
}

// DiscardsOutput reports whether the file has set MAILTO to nothing.
func (j Job) DiscardsOutput() bool {
	value, isSet := j.Vars.Lookup("MAILTO")
	return isSet && value == ""
}

// A Mistake keeps a line from working. The texts of one that has a line may quote a word of it, which can be a password, so
// they are only for those who may read the file.
type Mistake struct {
	Line int    // 0 if it is about the whole file
	Job  string // the name of the job that it keeps from running, if there is one
	Text string
	Fix  string // empty if Text has it, as for the flags of a marker
}

// In describes m as a mistake in the file at path.
func (m Mistake) In(path string) string {
	if m.Line > 0 {
		path = fmt.Sprintf("%s:%d", path, m.Line)
	}
	if m.Fix == "" {
		return path + ": " + m.Text
	}
	return fmt.Sprintf("%s: %s; %s", path, m.Text, m.Fix)
}

// Host has what the meaning of a file depends on. All fields are required.
type Host struct {
	Zone schedule.Zone // that of the host's cron
	// CheckFlags returns what is wrong with the flags of a job's marker. It is not called if there are none.
	CheckFlags func(Job) error
	// IsUserColumn reports whether word, with which a job's command begins, names a user and no command.
	IsUserColumn func(word string, j Job) bool
}
