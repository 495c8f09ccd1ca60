package expected

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/app/jobs"
	"github.com/peerhq/peer/internal/app/jobs/declared"
	"github.com/peerhq/peer/internal/base/warning"
	"github.com/peerhq/peer/internal/ledger"
	"github.com/peerhq/peer/lockclient"
)

const (
	// maxDeploy is how long the hosts may have different schedules for a job while its file is being deployed.
	maxDeploy = time.Hour
	// maxExamples bounds the errors or schedules that one warning quotes.
	maxExamples = 3
	// maxHosts bounds the hosts that a job names, or a thousand jobs on a thousand hosts would take megabytes.
	maxHosts = 10
)

// crontabFaults is what is wrong with the files of `peer cron`.
type crontabFaults struct {
	brokenFiles []declared.File               // those that cron is calling, and that have errors; sorted by host
	variants    map[string][]declared.Variant // of the jobs whose schedules have differed for longer than a deploy
}

// addDeclared gives the jobs their declared schedules, and adds those that the history does not know.
func (s *Snapshot) addDeclared(crontabs declared.State) {
	s.crontabs = crontabs
	s.crontabFaults = faultsOf(crontabs)
	periods := crontabs.Periods()
	isKnown := make(map[string]bool, len(s.Names))
	for i, n := range s.Names {
		if n.Kind == ledger.KindPeriodic {
			s.Names[i].Periods = periods[n.Name]
		}
		isKnown[n.Name] = true
	}
	names := slices.DeleteFunc(slices.Collect(maps.Keys(periods)), func(name string) bool { return isKnown[name] })
	slices.Sort(names)
	for _, name := range names[:min(len(names), maxSummaries)] {
		s.Names = append(s.Names, Name{Name: name, Kind: ledger.KindPeriodic, Periods: periods[name], isOnlyDeclared: true})
	}
}

// dropPlainLocks removes the runs of `peer lock` from the jobs that have had no scheduled run. The history cannot mark
// them as maintenance, because it does not know the job yet. A run by hand differs in that it writes the job's record.
func (s *Snapshot) dropPlainLocks(ctx context.Context, c *lockclient.Client) error {
	return inParallel(ctx, s.Names, func(ctx context.Context, n *Name) error {
		if !n.isOnlyDeclared || len(n.Runs) == 0 {
			return nil
		}
		state, err := jobs.ReadJob(ctx, c, n.Name)
		n.Runs[0] = slices.DeleteFunc(n.Runs[0], func(r ledger.Run) bool {
			isByHand := state.Record != nil && state.Record.Last.Fence == r.Fence
			return r.Expect == 0 && !isByHand
		})
		if len(n.Runs[0]) == 0 {
			n.Runs = nil
		}
		return err
	})
}

// isUndeclared reports whether n was a job of `peer cron`, and no file has it any more.
func (s Snapshot) isUndeclared(n Name) bool {
	if len(n.Periods) > 0 || len(n.Runs) == 0 {
		return false
	}
	var lastScheduled time.Time
	if i := slices.IndexFunc(n.Runs[0], func(r ledger.Run) bool { return r.Expect != 0 }); i >= 0 {
		lastScheduled = n.Runs[0][i].Started
	}
	return s.crontabs.DroppedSince(n.Name, lastScheduled)
}

// addFileFacts adds what the files of `peer cron` say about n to job. callers are the hosts that call it, sorted.
func (s Snapshot) addFileFacts(job *api.Job, n Name, callers []string) {
	job.NotRunYet = n.isOnlyDeclared && len(n.Runs) == 0
	job.Undeclared = s.isUndeclared(n)
	job.Hosts = slices.Clip(callers[:min(len(callers), maxHosts)])
	job.HostCount = len(callers)
	if len(n.Periods) == 0 && !job.Undeclared {
		return
	}
	// A broken line declares nothing, so any broken file may have the job if its host does not call it.
	suspects := slices.DeleteFunc(slices.Clone(s.crontabFaults.brokenFiles), func(f declared.File) bool {
		_, callsIt := slices.BinarySearch(callers, f.Node)
		return callsIt
	})
	job.Warnings = append(suspectWarnings(suspects), s.crontabFaults.scheduleWarnings(n.Name)...)
}

func faultsOf(crontabs declared.State) crontabFaults {
	files := slices.DeleteFunc(crontabs.Files(), func(f declared.File) bool { return f.Mistakes == 0 || !f.IsCalled })
	slices.SortFunc(files, func(a, b declared.File) int { return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.User, b.User)) })
	faults := crontabFaults{files, map[string][]declared.Variant{}}
	for name := range crontabs.Periods() {
		if variants := crontabs.Variants(name, maxDeploy); len(variants) > 0 {
			faults.variants[name] = variants
		}
	}
	return faults
}

// warnings returns at most one warning of each kind.
func (f crontabFaults) warnings() []api.Warning {
	return append(mistakeWarnings(f.brokenFiles), f.scheduleWarnings(slices.Sorted(maps.Keys(f.variants))...)...)
}

// mistakeWarnings returns one warning about all files, which have mistakes.
func mistakeWarnings(files []declared.File) []api.Warning {
	if len(files) == 0 {
		return nil
	}
	var nodes, quoted, examples []string
	for _, f := range files {
		nodes = append(nodes, f.Node)
		if len(examples) == maxExamples || slices.Contains(quoted, f.FirstMistake) {
			continue
		}
		example := fmt.Sprintf("for the user %s on %s, %s", f.User, f.Node, f.FirstMistake)
		if f.Mistakes > 1 {
			example += fmt.Sprintf(" (the first of %d errors)", f.Mistakes)
		}
		quoted = append(quoted, f.FirstMistake)
		examples = append(examples, example)
	}
	return []api.Warning{{
		Code: warning.CronError,
		Text: withoutBackticks(fmt.Sprintf("a file of peer cron has errors on %s, so some jobs do not run there: %s",
			describe.ShortList(slices.Compact(nodes)), strings.Join(examples, "; "))),
		Fix: "run `peer cron --check FILE` there, and correct the lines that it lists; a file that is no longer called drops out after five minutes",
	}}
}

// suspectWarnings returns one warning about the files whose mistakes may keep a job from running. It names no line,
// because a declaration does not say which job a broken line belongs to.
func suspectWarnings(files []declared.File) []api.Warning {
	if len(files) == 0 {
		return nil
	}
	var places []string
	for _, f := range files {
		places = append(places, f.User+" on "+f.Node)
	}
	return []api.Warning{{
		Code: warning.CronError,
		Text: withoutBackticks("this job may not run where its file of peer cron has errors: for the user " + describe.ShortList(slices.Compact(places))),
		Fix:  "run `peer cron --check FILE` there, which lists all errors with their lines",
	}}
}

// scheduleWarnings returns one warning about those of the jobs whose schedules differ.
func (f crontabFaults) scheduleWarnings(names ...string) []api.Warning {
	names = slices.DeleteFunc(names, func(name string) bool { return f.variants[name] == nil })
	if len(names) == 0 {
		return nil
	}
	var example []string
	for _, v := range f.variants[names[0]] {
		example = append(example, fmt.Sprintf("'%s' (%s) on %s", v.Schedule, v.TimeZone, describe.ShortList(v.Nodes)))
	}
	return []api.Warning{{
		Code: warning.CronDiffers,
		Text: withoutBackticks(fmt.Sprintf("the hosts have different schedules for %s, which may all run: %s has %s",
			describe.ShortList(names), names[0], strings.Join(example[:min(len(example), maxExamples)], ", and "))),
		Fix: "copy the same file to all hosts, and give them one time zone, or set CRON_TZ in the file",
	}}
}
