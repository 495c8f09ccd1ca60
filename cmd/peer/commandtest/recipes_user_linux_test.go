package commandtest

import (
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// The job's cleanup takes longer than the two seconds that su and runuser allow.
func TestAdvisedSwitchOfUsersLetsTheCleanupFinish(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	if os.Geteuid() != 0 {
		testenv.Unavailable(t, "root", "only root can switch users")
	}
	line := findLines(t, "../manual/locking.md", `    peer lock (.*nightly -- .*\n.*) /usr/local/bin/backup`)[0]
	const job = `trap 'trap "" TERM; sleep 3; echo cleaned up; exit' TERM; echo $(id -u) $HOME; while :; do sleep 0.1; done`
	args := strings.Fields(strings.NewReplacer(" app ", " 65534 ", `\`, "").Replace(line))
	p := peerLock(t, testredis.StartAny(t), append(args, "sh", "-c", job)...).start()
	testenv.Eventually(t, "the job runs", func() bool { return p.out.Len() > 0 })
	p.Process.Signal(syscall.SIGTERM)
	p.code()
	if got, want := p.out.String(), "65534 /home/app\ncleaned up\n"; got != want {
		t.Errorf("the job printed %q, want %q", got, want)
	}
}
