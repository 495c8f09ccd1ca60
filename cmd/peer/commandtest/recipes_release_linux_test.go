package commandtest

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// The candidate starts in the first release, which the deploy then deletes. The second release writes
// while it stops, and the third crashes.
func TestWorkerRecipeFollowsASymlinkToEachRelease(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	const shards = 12
	a := startAgent(t, "a", func(c *agent.Config) { c.Redis.URL = "redis://" + testredis.Start(t).Addr() })
	w := newWorkdir(t, "unix://"+a.Socket())
	deploy := func(release, script string) {
		if err := os.Mkdir(filepath.Join(w.path, release), 0o700); err != nil {
			t.Fatal(err)
		}
		w.install(release+"/worker", script)
		if p := w.shell("ln -s " + release + " next && mv -T next current"); p.run() != 0 {
			t.Fatal(&p.errOut)
		}
	}
	awaitEveryShard := func(prefix string) {
		t.Helper()
		for shard := range shards {
			line := prefix + " --queue mail-" + strconv.Itoa(shard) + "\n"
			testenv.Eventually(t, "the log has "+line, func() bool { return strings.Contains(w.read("mail.out"), line) })
		}
	}
	const worker = `release=$(basename "$(pwd -P)"); trap 'echo $release finished "$@"; exit' TERM; echo $release "$@"; sleep 600 & wait`
	line := strings.NewReplacer("/srv/app", w.path, "/var/log", w.path).Replace(indentedBlock(t, "leaders", "/srv/app/current"))

	deploy("v1", worker)
	candidate := w.shell("cd current && exec " + line).start()
	awaitEveryShard("v1")

	deploy("v2", worker)
	if err := os.RemoveAll(filepath.Join(w.path, "v1")); err != nil {
		t.Fatal(err)
	}
	_ = candidate.Process.Signal(syscall.SIGHUP)
	awaitEveryShard("v1 finished")
	awaitEveryShard("v2")
	testenv.Eventually(t, "the restart is complete", func() bool { return strings.Contains(candidate.errOut.String(), "restart is complete") })

	deploy("v3", "exit 3")
	_ = candidate.Process.Signal(syscall.SIGHUP)
	testenv.Eventually(t, "the history has the worker's exit status", func() bool {
		return strings.Contains(peerOutput(t, a, "history", "-o", "json", "mail"), `"exit_code":3`)
	})
	_ = candidate.Process.Signal(syscall.SIGTERM)
	candidate.code()
	awaitEveryShard("v2 finished")
}
