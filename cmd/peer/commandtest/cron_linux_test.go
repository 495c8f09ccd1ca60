package commandtest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// A cronSite is a Redis, and a home directory that its hosts share.
type cronSite struct {
	t      *testing.T
	redis  *testredis.Server
	home   string
	syslog string // the path of a socket, at which only some tests listen
}

// newCronSite waits until the minute has at least left to go, so that a test's calls belong to one scheduled time.
func newCronSite(t *testing.T, left time.Duration) *cronSite {
	slow.Test(t)
	t.Parallel()
	s := &cronSite{t, testredis.StartAny(t), t.TempDir(), testenv.ShortDir(t) + "/log"}
	minuteWith(left)
	return s
}

// minuteWith waits until the minute has at least left to go, and returns it.
func minuteWith(left time.Duration) time.Time {
	if until := time.Until(time.Now().Truncate(time.Minute).Add(time.Minute)); until < left {
		time.Sleep(until)
	}
	return time.Now().Truncate(time.Minute)
}

// peer prepares a command on host.
func (s *cronSite) peer(host string, args ...string) *process {
	p := peerLock(s.t, s.redis)
	p.Args = append([]string{"peer"}, args...)
	p.Env = append(p.Env, "PEER_NAME="+host, "HOME="+s.home, "XDG_STATE_HOME="+filepath.Join(s.home, host), "PEER_TEST_SYSLOG="+s.syslog)
	return p
}

// cron prepares `peer cron` on host, with a file that has text.
func (s *cronSite) cron(host, text string, flags ...string) *process {
	putFile(s.t, s.home, host+".cron", text)
	return s.peer(host, slices.Concat([]string{"cron"}, flags, []string{filepath.Join(s.home, host+".cron")})...)
}

func (s *cronSite) wantFile(name, want string) {
	s.t.Helper()
	if got, _ := os.ReadFile(filepath.Join(s.home, name)); string(got) != want {
		s.t.Errorf("%s contains %q, want %q", name, got, want)
	}
}

// wantEnd runs p, and asserts its status and all of its standard error, in which * stands for any text.
func (p *process) wantEnd(code int, stderr string) {
	p.t.Helper()
	if p.Process == nil {
		p.start()
	}
	got := p.code()
	plain := strings.NewReplacer("/", "_", "[", "_", "]", "_")
	matches, _ := filepath.Match(plain.Replace(stderr), plain.Replace(p.errOut.String()))
	if got != code || !matches || strings.Count(stderr, "\n") != strings.Count(p.errOut.String(), "\n") {
		p.t.Errorf("%v exited with %d and printed %q, want %d and %q", p.Args, got, &p.errOut, code, stderr)
	}
}

func TestCronRunsDueJobsSideBySideOnOneHost(t *testing.T) {
	s := newCronSite(t, 20*time.Second)
	const file = `
# peer: left
* * * * * touch left; until [ -e right ]; do sleep 0.1; done; echo ran >>runs; printf 'one\ntwo'
# peer: right
* * * * * touch right; until [ -e left ]; do sleep 0.1; done; echo warning >&2
# peer: never
0 0 31 2 * echo never >>runs
MAILTO=""
# peer: muted
* * * * * echo noise; echo noise >&2; test ! -e /dev/fd/4 && echo ran >>muted
`
	first := s.cron("a", file)
	first.wantEnd(0, "right: warning\n")
	second := s.cron("b", file)
	second.wantEnd(0, "")
	if got := first.out.String() + second.out.String(); got != "left: one\nleft: two\n" {
		t.Errorf("standard output = %q, want the lines of left, each with its name", got)
	}
	s.wantFile("runs", "ran\n")
	s.wantFile("muted", "ran\n")
}

func TestCronLeavesFailuresAndRetriesToTheAlerts(t *testing.T) {
	s := newCronSite(t, 50*time.Second) // the job's only host retries after 22 s
	const file = `
# peer: hangs --at-most 1s
* * * * * sleep 600
# peer: flaky --attempts 2
* * * * * cat >>input; [ $PEER_JOB_ATTEMPT = 2 ]%text
`
	first := s.cron("a", file).start()
	<-first.ended
	first.wantEnd(exit.Overran, "")
	s.cron("b", file).wantEnd(exit.Timeout, "")
	s.wantFile("input", "text\ntext\n")
}

func TestCronPrintsAClashOfNamesButNotTheMoveFromPeerJob(t *testing.T) {
	s := newCronSite(t, 20*time.Second)
	oldLine := func(host, name string) *process {
		return s.peer(host, "job", "--expect", "* * * * *", name, "--", "sh", "-c", "echo old >>$HOME/"+name)
	}
	oldLine("a", "first").wantEnd(0, "")
	const file = "SHELL=/bin/bash\n# peer: first\n* * * * * echo new >>first\n# peer: second\n* * * * * echo new >>second\n"
	s.cron("b", file).wantEnd(0, "")
	oldLine("a", "second").wantEnd(0, "")
	s.wantFile("first", "old\n")
	s.wantFile("second", "new\n")
	s.cron("c", "# peer: second\n* * * * * other\n").wantEnd(exit.Timeout,
		"peer: cron: second: COMMAND did not run, because another command on b has taken the name second; *`peer cron --now second */c.cron` as the user *\n")
}

func TestCronTellsAnOutageOnceForAllJobs(t *testing.T) {
	s := newCronSite(t, 0)
	s.redis.Shutdown()
	s.cron("a", "# peer: x --connect-wait 1s\n* * * * * true\n# peer: y --connect-wait 1s\n* * * * * true\n").
		wantEnd(exit.Unavailable, "peer: cron: x: redis *refused*; so x, y did not run on this host\n")
	s.cron("a", "# peer: x --connect-wait 1s\n* * * * * true\n").wantEnd(exit.Unavailable, "")
	s.cron("a", "# peer: x\n0 0 31 2 * true\n").wantEnd(0, "")
}

// Redis is down for longer than the default --connect-wait, and returns with its data.
func TestDailyJobStartsLateAfterAnOutage(t *testing.T) {
	slow.Full(t)
	s := newCronSite(t, 0)
	s.redis = testredis.Start(t)
	daily := "@daily"
	file := func(name, flags string) string {
		return fmt.Sprintf("CRON_TZ=UTC\n# peer: %s --ttl 6s %s\n%s echo ran >>%[1]s\n", name, flags, daily)
	}
	s.cron("a", file("owed", ""), "--now", "owed").wantEnd(0, "") // stands for yesterday's run
	s.cron("b", file("edited", ""), "--now", "edited").wantEnd(0, "")
	for _, name := range []string{"owed", "edited"} {
		putFile(t, s.home, name, "")
	}
	s.redis.Shutdown()
	// A run by hand in the scheduled minute would take the place of the scheduled run, so wait for the next.
	daily = minuteWith(time.Minute).UTC().Format("4 15 * * *")
	owed, edited, unknown := s.cron("a", file("owed", "")).start(), s.cron("b", file("edited", "")).start(), s.cron("c", file("unknown", "")).start()
	punctual := s.cron("d", file("punctual", "--connect-wait 2m")).start()
	<-punctual.ended
	punctual.wantEnd(exit.Unavailable, "peer: cron: punctual: redis *refused*\n")
	putFile(t, s.home, "b.cron", "# later\n")
	time.Sleep(15 * time.Second) // the other calls may have begun a little later
	s.redis.Restart()
	owed.wantEnd(0, "")
	edited.wantEnd(exit.Unavailable, "*its file has changed during an outage*\n")
	unknown.wantEnd(exit.Unavailable, "*Redis has no record of unknown*\n")
	s.wantFile("owed", "ran\n")
	s.wantFile("edited", "")
	s.wantFile("unknown", "")
}

func TestCronPassesAStopOnAndWaitsForTheCleanup(t *testing.T) {
	s := newCronSite(t, 0)
	var file strings.Builder
	for _, name := range []string{"x", "y"} {
		fmt.Fprintf(&file, "# peer: %s\n* * * * * trap 'sleep 0.5; echo cleaned up; exit' TERM; echo $$ >%[1]s; sleep 600 & wait\n", name)
	}
	p := s.cron("a", file.String()).start()
	awaitNumber(t, s.home+"/x")
	awaitNumber(t, s.home+"/y")
	_ = p.Process.Signal(syscall.SIGTERM)
	p.wantEnd(exit.Signal+int(syscall.SIGTERM), "")
	if got := slices.Sorted(strings.Lines(p.out.String())); !slices.Equal(got, []string{"x: cleaned up\n", "y: cleaned up\n"}) {
		t.Errorf("output = %q, want the cleanup of both jobs", got)
	}
	s.peer("b", "lock", "--wait", "0", "--ttl", "30s", "x", "--", "true").wantEnd(0, "")
}

func TestCronMailsMistakesOnceAndRunsTheOtherJobs(t *testing.T) {
	s := newCronSite(t, 20*time.Second)
	const file = "# peer: user\n* * * * * root true\n# peer: flag --at-least 1m\n* * * * * true\n# peer: good\n* * * * * echo ran >>runs\n"
	s.cron("a", file).wantEnd(exit.Config, "peer cron: *a.cron:2: root is a user*\npeer cron: *a.cron:3: in the marker of flag: unknown flag --at-least; a marker takes only *\n")
	s.cron("a", file).wantEnd(exit.Config, "")
	s.wantFile("runs", "ran\n")
}

func TestCronRerunsAJobByItsName(t *testing.T) {
	s := newCronSite(t, 0)
	const file = "SHELL=/bin/bash\nMAILTO=\"\"\nTARGET=done\n# peer: backup --attempts 3 --at-most 1h\n0 0 31 2 * cat &>>$TARGET; echo output >&2; exit 3%input\n" +
		"# peer: typo\n61 * * * * true\nHOME=/nonexistent\n# peer: homeless\n@daily true\n"
	s.cron("a", file, "--now", "bakup").wantEnd(exit.Negative, `*has no job named "bakup"; did you mean "backup"?`+"\n")
	s.cron("a", file, "--now", "typo").wantEnd(exit.Config, `*a.cron:7: "61" is no valid minute*`+"\n")
	s.cron("a", file, "--now", "homeless").wantEnd(exit.NotRunnable, "*cannot run in HOME, which is /nonexistent*\n")
	s.cron("a", file, "--now", "backup").wantEnd(3, "output\n")
	s.wantFile("done", "input\n")
	s.peer("a", "job", "--now", "backup", "--", "true").wantEnd(0, "")
	s.peer("a", "job", "--now", "bakup", "--", "true").wantEnd(0, "peer job: no job named bakup has run before*\n")
}

func TestOnlyCheckAndNowHaveADefaultFile(t *testing.T) {
	if _, err := os.Stat("/etc/peer/jobs.cron"); err == nil {
		t.Skip("this host has the default file")
	}
	for args, want := range map[string]string{
		"cron":         "FILE is missing",
		"cron --check": "/etc/peer/jobs.cron: the file cannot be read",
		"cron --now x": "/etc/peer/jobs.cron: the file cannot be read",
	} {
		if code, stdout, stderr := runInProcess(t, nil, strings.Fields(args)...); code == exit.OK || !strings.Contains(stdout+stderr, want) {
			t.Errorf("peer %s exited with %d and printed %q, want %q", args, code, stdout+stderr, want)
		}
	}
}

func TestCronSaysOnATerminalThatNothingIsDue(t *testing.T) {
	s := newCronSite(t, 0)
	p := s.cron("a", "# peer: x\n0 0 31 2 * true\n")
	p.Stdout = nil
	p.Stderr = nil
	p.SysProcAttr = nil
	openTerminal(t, p.Cmd).expect("no job is due in this minute")
}

// The manual's file is accepted without advice, and the manual's line runs it. A failure of its pipeline counts.
func TestManualsCrontabRuns(t *testing.T) {
	s := newCronSite(t, 0)
	const page = "../manual/cron.md"
	file := findLines(t, page, "(?s)```crontab\n(SHELL.*?)```")[0]
	s.cron("a", file, "--check").wantEnd(0, "")
	file = strings.NewReplacer("0 3 *", "* * *", "0 * * * *", "0 0 31 2 *", "/backup", s.home, "dump", "{ echo data; exit 3; }").Replace(file)
	p := s.cron("a", file)
	p.Path = "/bin/sh"
	p.Args = []string{"sh", "-c", strings.Replace(findLines(t, page, `\* \* \* \* \* (peer cron .*)`)[0], "/etc/peer/jobs", s.home+"/a", 1)}
	p.wantEnd(3, "")
	if backups, _ := filepath.Glob(s.home + "/shop-2???-??-??.gz"); len(backups) != 1 {
		t.Errorf("backups = %q, want one with the date in its name", backups)
	}
}
