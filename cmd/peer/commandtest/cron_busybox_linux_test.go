package commandtest

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// privateCrond runs BusyBox's crond with only the crontab on standard input, and with the PATH of Debian's cron. The
// shell remains process 1, so that the jobs outlive a crond that is killed.
const privateCrond = `
	mount -t tmpfs none /run
	mkdir /run/crontabs; cat >/run/crontabs/root
	env -i PATH=/usr/bin:/bin "$0" crond -f -c /run/crontabs -L /dev/null || sleep 600`

// startBusyBoxCrond runs privateCrond until the test ends.
func startBusyBoxCrond(t *testing.T, crontab string) {
	unshare := []string{"--mount", "--pid", "--fork", "--kill-child", "--mount-proc"}
	if err := exec.Command("unshare", append(unshare, "true")...).Run(); err != nil {
		testenv.Unavailable(t, "netns", "a private crond needs root: "+err.Error())
	}
	crond := exec.Command("unshare", append(unshare, "sh", "-ec", privateCrond, requireTool(t, "busybox"))...)
	crond.Stdin = strings.NewReader(crontab)
	crond.Stderr = t.Output()
	if err := crond.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = crond.Process.Kill()
		_ = crond.Wait() // the error only reports the signal
	})
}

// BusyBox makes no call while the last one runs, and notices too late that one has ended at the end of a minute.
func TestLongJobUnderBusyBoxCostsNoOtherJobItsTime(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	for name, command := range map[string]string{"lasts": "until [ -e next ]; do sleep 1; done", "ends late": "sleep $((153 - 1$(date +\\%S)))"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := testenv.ShortDir(t)
			due := time.Now().UTC().Add(15 * time.Second).Truncate(time.Minute).Add(time.Minute) // crond has started by then
			putFile(t, dir, "jobs.cron", fmt.Sprintf("CRON_TZ=UTC\nHOME=%s\n# peer: long\n%s %s; touch long\n# peer: next\n%s touch next\n",
				dir, due.Format("4 15 * * *"), command, due.Add(time.Minute).Format("4 15 * * *")))
			startBusyBoxCrond(t, fmt.Sprintf("* * * * * %s >>%s/log 2>&1\n", cronCall(t, dir, "jobs"), dir))
			if !testenv.Poll(time.Until(due.Add(2*time.Minute)), time.Second, func() bool { return exist(dir, "long", "next") }) {
				log, _ := os.ReadFile(dir + "/log")
				t.Errorf("long has finished: %v, and next has run: %v; want both; log: %s", exist(dir, "long"), exist(dir, "next"), log)
			}
		})
	}
}

// A job still runs when its scheduler ends, as at the start of a migration. The next minute's job must not start.
func TestNoJobStartsAfterCronHasStopped(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	for _, scheduler := range []string{"busybox", "a single call"} {
		t.Run(scheduler, func(t *testing.T) {
			t.Parallel()
			dir := testenv.ShortDir(t)
			due := time.Now().UTC().Add(15 * time.Second).Truncate(time.Minute).Add(time.Minute)
			putFile(t, dir, "jobs.cron", fmt.Sprintf("CRON_TZ=UTC\nHOME=%s\n# peer: long\n%s touch began; sleep 75\n# peer: next\n%s touch next\n",
				dir, due.Format("4 15 * * *"), due.Add(time.Minute).Format("4 15 * * *")))
			call := fmt.Sprintf("%s >>%s/log 2>&1; touch %[2]s/ended", cronCall(t, dir, "jobs"), dir)
			if scheduler == "busybox" {
				stopCrond := fmt.Sprintf("until [ -e %s/began ]; do sleep 1; done; kill $PPID", dir)
				startBusyBoxCrond(t, fmt.Sprintf("%[1]s %[2]s\n%[1]s %[3]s\n", due.Local().Format("4 15 * * *"), call, stopCrond))
			} else {
				time.Sleep(time.Until(due))
				_ = exec.CommandContext(t.Context(), "sh", "-c", call).Run() // the files show the result
			}
			testenv.Poll(time.Until(due.Add(2*time.Minute)), time.Second, func() bool { return exist(dir, "ended") })
			if !exist(dir, "began", "ended") || exist(dir, "next") {
				log, _ := os.ReadFile(dir + "/log")
				t.Errorf("the call has run and ended: %v, and next has run: %v; want only the former; log: %s", exist(dir, "began", "ended"), exist(dir, "next"), log)
			}
		})
	}
}
