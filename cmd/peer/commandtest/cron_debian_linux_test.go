package commandtest

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/app/jobs/schedule"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// awkwardCrontab has variables, and commands that write to the file @. Each command becomes a job.
var awkwardCrontab = []string{
	`A=two words  `, `B = "  quoted  "`, `C='single'`, `D=a#b # c`, `E=""`, `F=$HOME/~/100%`, `G=a"b"c`, `H="'x'"`, `I=1`, `I=2`, `LOGNAME=other`, `USER=other`,
	`>@ env; sed -i -E '/^([A-I]|HOME|LOGNAME|USER|SHELL|PATH|PWD)=/!d' @; sort -o @ @`,
	`>@ echo "$0" "$#" $(pwd) $(umask)`,
	`>@ printf '\%s|' 'a\b' 'a\\b' 'c\\\%d' 'e\\\\f' "it's" 'é' '` + "\xe9'",
	`>@ date +\%Y # a comment`,
	`>@ echo trailing\`,
	`>@ cat`, `>@ cat%`, `>@ cat%one%`, `>@ cat%one%%two  `, `>@ cat%a\%b%c\d\\e\\%f`, `>@ cat%a\`, `>@ cat #\\%x`,
	`echo "a quote%does not protect a percent sign" >@`,
	">@\techo\ttabs", `A=prefix printenv A >@`, `cd /tmp && pwd >@`, `false || echo fallback | tr a-z A-Z >@; true`,
	`(sleep 1; echo background) >@ &`,
	`SHELL=/bin/bash`, `HOME=/tmp`, `PATH=/bin`, `I=3`,
	`echo {a,b} "$0" "$SHELL" "$PWD" "$PATH" "$I" &>@`,
	`set -o pipefail; false | true; echo $? >@`,
}

// Debian's cron runs the table itself, and in the same minute through `peer cron`. Each line has the same effect.
func TestAwkwardLinesDoWhatTheyDoUnderDebiansCron(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	dir := testenv.ShortDir(t)
	zone, _ := schedule.LoadZone("")
	everyMinute, _ := zone.ParseCrontab(strings.Fields("* * * * *"))
	due := everyMinute.NextStart(time.Now().Add(15 * time.Second)) // cron has started by then
	fields := fmt.Sprintf("%d\t%d  * * *", due.Minute(), due.Hour())
	var lines []int
	crontabOf := func(runner string) string {
		var text strings.Builder
		lines = nil
		for i, line := range awkwardCrontab {
			if strings.Contains(line, "@") {
				lines = append(lines, i)
				line = fmt.Sprintf("# peer: line-%d\n %s %s", i, fields, strings.ReplaceAll(line, "@", fmt.Sprintf("%s/%s-%d", dir, runner, i)))
			}
			fmt.Fprintln(&text, line)
		}
		return text.String()
	}
	putFile(t, dir, "jobs.cron", crontabOf("peer"))
	call := fmt.Sprintf("%s PEER_CONFIG=/dev/null %s cron --redis redis://%s %s/jobs.cron >%[4]s/log 2>&1; touch %[4]s/done\n",
		fields, requireTool(t, "peer"), testredis.StartAny(t).Addr(), dir)
	startPrivateCron(t, dir+"/syslog", "MAILTO=\"\"\n"+call+crontabOf("cron"))
	read := func(name string) string {
		text, err := os.ReadFile(filepath.Join(dir, name))
		return fmt.Sprintf("%q, exists: %v", text, err == nil)
	}
	difference := func() (text string) {
		for _, i := range lines {
			if got, want := read(fmt.Sprint("peer-", i)), read(fmt.Sprint("cron-", i)); got != want {
				text += fmt.Sprintf("%s wrote %s, want %s\n", awkwardCrontab[i], got, want)
			}
		}
		return text
	}
	if !testenv.Poll(3*time.Minute, time.Second, func() bool { return strings.HasSuffix(read("done"), "true") }) {
		t.Fatalf("cron has not finished its call of peer cron; log: %s", read("log"))
	}
	if !testenv.Poll(30*time.Second, time.Second, func() bool { return difference() == "" }) {
		t.Errorf("%slog: %s", difference(), read("log"))
	}
	if written, _ := filepath.Glob(dir + "/cron-*"); len(written) != len(lines)-1 {
		t.Errorf("%d of %d lines have written their file under cron, want all but the one with a %% in quotes", len(written), len(lines))
	}
}
