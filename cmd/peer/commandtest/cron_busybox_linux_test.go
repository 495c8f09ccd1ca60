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

// privateCrond runs BusyBox's crond with only the crontab on standard input, and with the PATH of Debian's cron.
const privateCrond = `
	mount -t tmpfs none /run
	mkdir /run/crontabs; cat >/run/crontabs/root
	exec env -i PATH=/usr/bin:/bin "$0" crond -f -c /run/crontabs -L /dev/null`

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
