package commandtest

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// privateCron runs cron with only the crontab on standard input, and with the syslog socket $0.
const privateCron = `
	for dir in /run /etc/cron.d /var/spool/cron/crontabs; do mount -t tmpfs none $dir; done
	mount --bind /dev/null /etc/crontab
	mkdir /run/dev; touch /run/dev/null; mount --bind /dev/null /run/dev/null
	ln -s "$0" /run/dev/log; mount --rbind /run/dev /dev
	crontab -
	exec cron -f`

// startPrivateCron runs privateCron until the test ends.
func startPrivateCron(t *testing.T, syslog, crontab string) {
	requireTool(t, "cron")
	unshare := []string{"--mount", "--pid", "--fork", "--kill-child"}
	if err := exec.Command("unshare", append(unshare, "true")...).Run(); err != nil {
		testenv.Unavailable(t, "netns", "a private cron needs root: "+err.Error())
	}
	cron := exec.Command("unshare", append(unshare, "sh", "-ec", privateCron, syslog)...)
	cron.Stdin = strings.NewReader(crontab)
	cron.Stderr = t.Output()
	if err := cron.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cron.Process.Kill()
		_ = cron.Wait() // the error only reports the signal
	})
}

// Under real cron, a job hangs until --at-most. The log gets its output, that of its cleanup, and
// the reason for the stop.
func TestLoggerEndingKeepsTheOutputOfAStoppedJob(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	requireTool(t, "logger")
	dir := testenv.ShortDir(t)
	syslog, err := net.ListenPacket("unixgram", filepath.Join(dir, "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer syslog.Close()
	const dump = "#!/bin/sh\ntrap 'sleep 1; echo cleaned up; exit' TERM; echo no space left >&2; sleep 600 & wait\n"
	if err := os.WriteFile(filepath.Join(dir, "dump"), []byte(dump), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(requireTool(t, "peer"), filepath.Join(dir, "peer")); err != nil {
		t.Fatal(err)
	}
	const page = "../manual/scheduling.md"
	crontab := []string{
		`MAILTO=""`, "PEER_CONFIG=" + os.DevNull, "PEER_REDIS_URL=redis://" + testredis.StartAny(t).Addr(),
		strings.Replace(findLines(t, page, `(PATH=.*)`)[0], "/usr/local/bin", dir, 1),
		"@reboot " + strings.Replace(findLines(t, page, `0 3 \* \* \* (.*)`)[0], "6h", "3s", 1) + " " + findLines(t, page, ".*`(2>&1 \\| logger[^`]*)`.*")[0],
	}
	startPrivateCron(t, syslog.LocalAddr().String(), strings.Join(crontab, "\n")+"\n")

	_ = syslog.SetReadDeadline(time.Now().Add(time.Minute))
	var log strings.Builder
	message := make([]byte, 4096)
	for _, want := range []string{"nightly: no space left", "nightly: cleaned up", "nightly: peer: job: nightly was stopped"} {
		for !strings.Contains(log.String(), want) {
			n, _, err := syslog.ReadFrom(message)
			if err != nil {
				t.Fatalf("the log lacks %q (%v):\n%s", want, err, &log)
			}
			log.WriteString(string(message[:n]) + "\n")
		}
	}
}
