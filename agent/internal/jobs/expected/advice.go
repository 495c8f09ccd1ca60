package expected

import (
	"fmt"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/base/hint"
	"github.com/peerhq/peer/internal/base/warning"
	"github.com/peerhq/peer/internal/ledger"
)

// advise returns the code of a problem that n has, and what to do about it.
func (s Snapshot) advise(n Name, problem api.RunProblem) (code, fix string) {
	switch problem {
	case api.RunFailed:
		return warning.JobFailed, s.adviseFailed(n)
	case api.RunOverdue:
		return warning.JobOverdue, s.adviseOverdue(n)
	case api.RunFailing:
		return warning.ElectionFailing, seeHistory(n) + " and the candidates' logs"
	}
	return warning.NoCandidates, "start its candidates; " + seeOrRetire(n)
}

func (s Snapshot) adviseFailed(n Name) string {
	failed := n.Runs[0][lastEndedRun(n.Runs[0])]
	node := withoutBackticks(failed.Node)
	isUndeclared := s.isUndeclared(n)
	output := "its output is in cron's mail or in the log of " + node
	if len(n.Periods) > 0 || isUndeclared {
		output = "its output is in cron's mail or in `journalctl -t peer-cron` on " + node
	}
	repeat := "to repeat it, run " + s.rerun(n, failed.Node)
	if isUndeclared {
		repeat = restoreLine
	}
	if failed.Outcome == ledger.RunVanished {
		return "first check whether its work was done, or is still running; " + output + "; " + repeat + "; " + seeOrRetire(n)
	}
	return output + "; " + repeat + "; " + seeOrRetire(n)
}

func (s Snapshot) adviseOverdue(n Name) string {
	fix := seeOrRetire(n)
	if hold, isHeld := s.holdOf(n.Name, n.newestRun().Fence); isHeld {
		fix = fmt.Sprintf("if it hangs, stop its process on %s; use %s only as a last resort, because the job may keep running",
			withoutBackticks(hold.String()), hint.Command("peer unlock --force %s", n.Name))
	}
	switch {
	case s.isUndeclared(n):
		return restoreLine + "; " + fix
	case len(n.Periods) > 0:
		return fix + "; check that cron calls `peer cron FILE` on its hosts; to run it now, use " + s.rerun(n, n.newestRun().Node)
	}
	return fix + "; if you have changed its schedule, " + forgetCommand(n) + " clears the old deadline"
}

const restoreLine = "no file of `peer cron` has it any more, so restore or correct its line"

// rerun returns the command that runs the job n by hand, and where to run it: on the host preferred, if that has the job.
func (s Snapshot) rerun(n Name, preferred string) string {
	place, isDeclared := s.crontabs.PlaceOf(n.Name, preferred)
	if !isDeclared || len(n.Periods) == 0 {
		return hint.Command("peer job --now %s -- COMMAND", n.Name)
	}
	command := hint.Command("peer cron --now %s FILE", n.Name)
	if place.IsDefaultFile {
		command = hint.Command("peer cron --now %s", n.Name)
	}
	return command + withoutBackticks(" as the user "+place.User+" on "+place.Node)
}

func seeOrRetire(n Name) string {
	if len(n.Periods) > 0 {
		return seeHistory(n) + "; if it is retired, remove it from its file and run " + forgetCommand(n)
	}
	return seeHistory(n) + "; if it is retired, run " + forgetCommand(n)
}

func seeHistory(n Name) string { return "see " + hint.Command("peer history %s", n.Name) }

func forgetCommand(n Name) string { return hint.Command("peer history --forget %s", n.Name) }
