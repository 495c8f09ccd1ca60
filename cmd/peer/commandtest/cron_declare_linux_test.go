package commandtest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/app/jobs/jobapi"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/lockclient"
)

// notDue returns a file whose job backup is due in twelve hours.
func notDue() string {
	return fmt.Sprintf("CRON_TZ=UTC\n# peer: backup\n0 %d * * * echo secret-command >ran; false\n", (time.Now().UTC().Hour()+12)%24)
}

func TestCronDeclaresItsJobsAndErrorsDirectlyAndThroughTheAgent(t *testing.T) {
	s := newCronSite(t, 0)
	a := startAgent(t, "a", func(c *agent.Config) { c.Redis.URL = "redis://" + s.redis.Addr() })
	s.cron("b", notDue()).wantEnd(exit.OK, "")
	wantPeer(t, a, exit.OK, "* * * idle", "jobs")
	wantPeer(t, a, exit.OK, "suspended backup", "suspend", "backup")

	s.cron("a", notDue()+"0 3 * * PGPASSWORD=s3cret dump\n", "--addr", "unix://"+a.Socket()).wantEnd(exit.Config, "*a.cron:4: *s3cret*\n")
	testenv.Eventually(t, "the status has the line's number", func() bool { // it does not wait long for a slow Redis
		_, status, _ := runInProcess(t, []string{"PEER_HTTP_ADDR=unix://" + a.Socket()}, "status", "-o", "json")
		if strings.Contains(status, "s3cret") {
			t.Fatalf("the status is %s, want it without the line's text", status)
		}
		return strings.Contains(status, "line 4")
	})
	wantPeer(t, a, exit.Negative, "has errors on a, so some jobs do not run there", "alerts")
	s.cron("a", notDue(), "--now", "backup").wantEnd(1, "")
	wantPeer(t, a, exit.Negative, "`peer cron --now backup FILE`", "alerts", "-o", "json")
}

func TestOnlyARunByHandIsASuccessOfAJobThatHasNotRunYet(t *testing.T) {
	s := newCronSite(t, 0)
	a := startAgent(t, "a", func(c *agent.Config) { c.Redis.URL = "redis://" + s.redis.Addr() })
	file := strings.Replace(notDue(), "false", "true", 1)
	s.cron("b", file).wantEnd(exit.OK, "")
	lock := lockclient.RunReport{Name: "backup", Kind: lockclient.KindJob, Fence: uint64(time.Now().UnixMicro()), Outcome: lockclient.RunExited}
	locks, err := lockclient.Start(lockclient.Config{URL: "redis://" + s.redis.Addr()})
	if err != nil {
		t.Fatal(err)
	}
	defer locks.Close()
	if err := locks.RecordRun(t.Context(), lock); err != nil { // as `peer lock backup -- true` does
		t.Fatal(err)
	}
	wantPeer(t, a, exit.OK, "has not run yet", "jobs")
	wantPeer(t, a, exit.OK, "idle <no value> [b]", "jobs", "-o", "template={{.state}} {{.last_success}} {{.hosts}}")
	s.cron("b", file, "--now", "backup").wantEnd(exit.OK, "")
	wantPeer(t, a, exit.OK, "* * * ok", "jobs")
}

func TestRerunRefusesAnotherUserThanThisHostHasDeclared(t *testing.T) {
	s := newCronSite(t, 0)
	a := startAgent(t, "a", func(c *agent.Config) { c.Redis.URL = "redis://" + s.redis.Addr() })
	crontab := jobapi.Crontab{User: "shop", Jobs: []jobapi.DeclaredJob{{Name: "backup", Schedule: "@daily", TimeZone: "UTC"}}}
	if err := jobapi.For(agentClient(t, a)).DeclareCrontab(t.Context(), "file", crontab); err != nil {
		t.Fatal(err)
	}
	s.cron("a", notDue(), "--now", "backup").wantEnd(exit.Refused, "*runs backup as the user shop*sudo -Hu shop peer cron --now backup *\n")
	s.wantFile("ran", "")
	s.cron("b", notDue(), "--now", "backup").wantEnd(1, "")
	s.wantFile("ran", "secret-command\n")
}

func TestCronWithNothingDueIsSilentWhileRedisOrTheAgentIsDown(t *testing.T) {
	s := newCronSite(t, 0)
	s.cron("a", notDue(), "--redis", "redis://"+freeAddr()).wantEnd(exit.OK, "")
	s.cron("a", notDue(), "--addr", "unix://"+s.home+"/none").wantEnd(exit.OK, "")
}

func TestNameInTwoFilesOfAHostIsReportedInTheSecondMinute(t *testing.T) {
	slow.Full(t)
	s := newCronSite(t, 20*time.Second)
	a := startAgent(t, "a", func(c *agent.Config) { c.Redis.URL = "redis://" + s.redis.Addr() })
	putFile(t, s.home, "other.cron", notDue())
	callAll := func() {
		s.cron("b", notDue()).wantEnd(exit.OK, "")
		s.cron("a", notDue()).wantEnd(exit.OK, "")
		s.peer("a", "cron", "--addr", "unix://"+a.Socket(), s.home+"/other.cron").wantEnd(exit.OK, "")
	}
	callAll()
	wantPeer(t, a, exit.OK, "", "alerts")
	minuteWith(time.Minute)
	callAll()
	wantPeer(t, a, exit.Negative, "on a, the job in line 3 has the name of one in another file", "alerts")
}
