package expected

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/app/jobs/declared"
	"github.com/peerhq/peer/internal/base/warning"
	"github.com/peerhq/peer/internal/ledger"
)

const (
	// maxDeploy is how long the hosts may have different schedules for a job while its file is being deployed.
	maxDeploy = time.Hour
	// maxExamples bounds the errors or schedules that one warning quotes.
	maxExamples = 3
)

// addDeclared gives the jobs their declared schedules, and adds those that the history does not know.
func (s *Snapshot) addDeclared(crontabs declared.State) {
	periods := crontabs.Periods()
	s.crontabWarnings = append(mistakeWarnings(crontabs.Files()), scheduleWarnings(crontabs, periods)...)
	for i, n := range s.Names {
		if n.Kind == ledger.KindPeriodic {
			s.Names[i].Periods = periods[n.Name]
		}
		delete(periods, n.Name)
	}
	names := slices.Sorted(maps.Keys(periods))
	for _, name := range names[:min(len(names), maxSummaries)] {
		s.Names = append(s.Names, Name{Name: name, Kind: ledger.KindPeriodic, Periods: periods[name], isOnlyDeclared: true})
	}
}

// mistakeWarnings returns one warning about all files that cron is calling, and that have mistakes.
func mistakeWarnings(files []declared.File) []api.Warning {
	files = slices.DeleteFunc(files, func(f declared.File) bool { return f.Mistakes == 0 || !f.IsCalled })
	if len(files) == 0 {
		return nil
	}
	slices.SortFunc(files, func(a, b declared.File) int { return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.User, b.User)) })
	var nodes, examples []string
	for _, f := range files {
		nodes = append(nodes, f.Node)
		isNew := !slices.ContainsFunc(examples, func(e string) bool { return strings.HasSuffix(e, f.FirstMistake) })
		if isNew && len(examples) < maxExamples {
			examples = append(examples, fmt.Sprintf("for the user %s on %s, %s", f.User, f.Node, f.FirstMistake))
		}
	}
	return []api.Warning{{
		Code: warning.CronError,
		Text: withoutBackticks(fmt.Sprintf("a file of peer cron has errors on %s, so some jobs do not run there: %s",
			describe.ShortList(slices.Compact(nodes)), strings.Join(examples, "; "))),
		Fix: "run `peer cron --check FILE` there, and correct the lines that it lists; a file that is no longer called drops out after five minutes",
	}}
}

// scheduleWarnings returns one warning about all jobs whose hosts have had different schedules for longer than a deploy.
func scheduleWarnings(crontabs declared.State, periods map[string][]declared.Period) []api.Warning {
	var names, example []string
	for _, name := range slices.Sorted(maps.Keys(periods)) {
		variants := crontabs.Variants(name, periods[name], maxDeploy)
		if len(variants) == 0 {
			continue
		}
		names = append(names, name)
		if len(names) > 1 {
			continue
		}
		for _, v := range variants {
			example = append(example, fmt.Sprintf("'%s' (%s) on %s", v.Schedule, v.TimeZone, describe.ShortList(v.Nodes)))
		}
	}
	if len(names) == 0 {
		return nil
	}
	return []api.Warning{{
		Code: warning.CronDiffers,
		Text: withoutBackticks(fmt.Sprintf("the hosts have different schedules for %s, which may all run: %s has %s",
			describe.ShortList(names), names[0], strings.Join(example[:min(len(example), maxExamples)], ", and "))),
		Fix: "copy the same file to all hosts, and give them one time zone, or set CRON_TZ in the file",
	}}
}
