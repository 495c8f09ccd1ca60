package commandtest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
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
	`>@ find /dev/null -exec echo {} \;`, `>@ echo \&`, `>@ echo 'a &' # &`,
	`>@ cat`, `>@ cat%`, `>@ cat%one%`, `>@ cat%one%%two  `, `>@ cat%a\%b%c\d\\e\\%f`, `>@ cat #\\%x`,
	`echo "a quote%does not protect a percent sign" >@`,
	">@\techo\ttabs", `A=prefix printenv A >@`, `cd /tmp && pwd >@`, `false || echo fallback | tr a-z A-Z >@; true`,
	`(sleep 1; echo background) >@ &`, `nohup sh -c 'sleep 1; echo nohup' >@ 2>&1 & # in the background`, `sleep 1 && echo first >@ & true &`,
	`sh -c '{ sleep 2; echo step >@; } &'`, `setsid --fork sh -c 'sleep 3; echo output && echo daemon >@'`, `echo note >/dev/stderr && echo stderr >@`,
	`SHELL=/bin/bash`, `HOME=/tmp`, `PATH=/bin`, `I=3`,
	`echo {a,b} "$0" "$SHELL" "$PWD" "$PATH" "$I" &>@`,
	`set -o pipefail; false | true; echo $? >@`,
}

// Debian's cron runs the table itself. In the same minute, it and BusyBox's crond run the table through `peer cron`. Each
// line has the same effect.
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
	call := func(runner string) string {
		putFile(t, dir, runner+".cron", crontabOf(runner))
		return fmt.Sprintf("%s %s >>%s/log 2>&1; touch %[3]s/%s.done\n", fields, cronCall(t, dir, runner), dir, runner)
	}
	startPrivateCron(t, dir+"/syslog", "MAILTO=\"\"\n"+call("debian")+crontabOf("cron"))
	startBusyBoxCrond(t, "SHELL=/bin/sh\n"+call("busybox")) // its default is the login shell
	read := func(name string) string {
		text, err := os.ReadFile(filepath.Join(dir, name))
		return fmt.Sprintf("%q, exists: %v", text, err == nil)
	}
	difference := func() (text string) {
		for _, i := range lines {
			for _, runner := range []string{"debian", "busybox"} {
				if got, want := read(fmt.Sprint(runner, "-", i)), read(fmt.Sprint("cron-", i)); got != want {
					text += fmt.Sprintf("under %s, %s wrote %s, want %s\n", runner, awkwardCrontab[i], got, want)
				}
			}
		}
		return text
	}
	if !testenv.Poll(3*time.Minute, time.Second, func() bool { return exist(dir, "debian.done", "busybox.done") }) {
		t.Fatalf("cron has not finished its call of peer cron; log: %s", read("log"))
	}
	if !testenv.Poll(30*time.Second, time.Second, func() bool { return difference() == "" }) {
		t.Errorf("%slog: %s", difference(), read("log"))
	}
	if written, _ := filepath.Glob(dir + "/cron-*"); len(written) != len(lines)-1 {
		t.Errorf("%d of %d lines have written their file under cron, want all but the one with a %% in quotes", len(written), len(lines))
	}
}

// cronCall returns the command that runs the file name.cron in dir, with a Redis of its own.
func cronCall(t *testing.T, dir, name string) string {
	return fmt.Sprintf("PEER_CONFIG=/dev/null PEER_HTTP_ADDR=unix://%[1]s/none PEER_TEST_SYSLOG=%[1]s/syslog XDG_STATE_HOME=%[1]s %[2]s cron --redis redis://%[3]s %[1]s/%[4]s.cron",
		dir, requireTool(t, "peer"), testredis.StartAny(t).Addr(), name)
}

func exist(dir string, names ...string) bool {
	return !slices.ContainsFunc(names, func(name string) bool {
		_, err := os.Stat(filepath.Join(dir, name))
		return err != nil
	})
}
