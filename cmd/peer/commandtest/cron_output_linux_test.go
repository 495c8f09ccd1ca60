package commandtest

import (
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/testenv"
)

// listenToSyslog collects what the site's jobs log.
func (s *cronSite) listenToSyslog() *syncBuffer {
	conn, err := net.ListenPacket("unixgram", s.syslog)
	if err != nil {
		s.t.Fatal(err)
	}
	log := new(syncBuffer)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for message := make([]byte, 2048); ; {
			n, _, err := conn.ReadFrom(message)
			if err != nil {
				return
			}
			_, _ = log.Write(message[:n])
		}
	}()
	s.t.Cleanup(func() {
		conn.Close()
		<-done
	})
	return log
}

func TestFailuresAndMailDoNotWaitForTheOtherJobsOfTheirMinute(t *testing.T) {
	s := newCronSite(t, 20*time.Second)
	log := s.listenToSyslog()
	if err := os.WriteFile(s.home+"/sendmail", []byte("#!/bin/sh\ncat >$HOME/draft; mv $HOME/draft $HOME/mail\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	p := s.cron("a", `
# peer: dump
* * * * * { echo no space left >&2; exit 3; } &
# peer: hung --at-most 1s
* * * * * sleep 600
# peer: slow
* * * * * until [ -e enough ]; do sleep 0.1; done; echo private
MAILTO=finance
# peer: report
* * * * * echo sales
`)
	p.Env = append(p.Env, "PATH="+s.home+":"+os.Getenv("PATH"))
	p.start()
	for _, want := range []string{"dump: the run ended with status 3", "dump: no space left", "hung: the run ended with status 124 ("} {
		testenv.Eventually(t, "syslog has "+want, func() bool { return strings.Contains(log.String(), want) })
	}
	testenv.Eventually(t, "the report is mailed", func() bool { return exist(s.home, "mail") })
	putFile(t, s.home, "enough", "")
	p.wantEnd(3, "dump: no space left\n")
	mail, _ := os.ReadFile(s.home + "/mail")
	if !strings.HasPrefix(string(mail), "To: finance\n") || !strings.HasSuffix(string(mail), "\n\nsales\n") || p.out.String() != "slow: private\n" {
		t.Errorf("mailed %q and printed %q, want only the report in the mail", mail, &p.out)
	}
	if strings.Contains(log.String(), "slow") {
		t.Errorf("syslog has %q, want nothing about a success", log)
	}
}

func TestJobSurvivesTheDeathOfPeerCron(t *testing.T) {
	s := newCronSite(t, 0)
	p := s.cron("a", "# peer: x\n* * * * * echo $$ >pid; until [ -e killed ]; do sleep 0.1; done; echo output && touch finished\n").start()
	awaitNumber(t, s.home+"/pid")
	_ = p.Process.Kill()
	testenv.Eventually(t, "peer cron is gone", func() bool { return p.Process.Signal(os.Kill) != nil })
	putFile(t, s.home, "killed", "")
	testenv.Eventually(t, "the job has finished", func() bool { return exist(s.home, "finished") })
	s.peer("b", "lock", "x", "--", "true").wantEnd(0, "")
}

func TestDaemonOfAJobCanPrintAfterTheCallHasEnded(t *testing.T) {
	s := newCronSite(t, 0)
	p := s.cron("a", "# peer: x\n* * * * * setsid --fork timeout 60 sh -c 'until [ -e ended ]; do sleep 0.1; done; echo late && echo late >&2 && touch finished'\n")
	p.wantEnd(0, "")
	putFile(t, s.home, "ended", "")
	testenv.Eventually(t, "the daemon has finished", func() bool { return exist(s.home, "finished") })
}

func TestJobsNameIsInNoArgumentOfPeersProcesses(t *testing.T) {
	s := newCronSite(t, 0)
	s.cron("a", "# peer: importer\n* * * * * cat /proc/$PPID/cmdline /proc/$(cut -d' ' -f4 /proc/$PPID/stat)/cmdline | tr -s '\\0' ' ' >arguments\n").wantEnd(0, "")
	s.wantFile("arguments", "lock-guard cron-job ")
}

func TestLongLinesOfJobsAreNotMixed(t *testing.T) {
	s := newCronSite(t, 0)
	const command = "* * * * * until [ -e x -a -e y ]; do touch $PEER_LOCK_NAME; sleep 0.01; done; yes $(head -c 60000 /dev/zero | tr '\\0' $PEER_LOCK_NAME) | head -n 200\n"
	p := s.cron("a", "# peer: x\n"+command+"# peer: y\n"+command)
	p.wantEnd(0, "")
	got := slices.Compact(slices.Sorted(strings.Lines(p.out.String())))
	if want := []string{"x: " + strings.Repeat("x", 60000) + "\n", "y: " + strings.Repeat("y", 60000) + "\n"}; !slices.Equal(got, want) {
		t.Errorf("the output has %d different lines, want one for each job", len(got))
	}
}
