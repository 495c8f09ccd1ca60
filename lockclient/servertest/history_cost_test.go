package servertest_test

import (
	"fmt"
	"regexp"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// Every scrape reads the runs of each election, and checks that the leader still holds its lock.
func TestReadingARunDoesNotReadItsWaiters(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	s := locktest.StartRedis(t)
	c := s.Client(t, func(cfg *lockclient.Config) { cfg.TTL = time.Hour })
	held := locktest.Hold(t, c, "leader")
	if err := c.RecordRun(t.Context(), lockclient.RunReport{Name: held.Name(), Fence: held.Fence()}); err != nil {
		t.Fatal(err)
	}
	recordsRead := func() string {
		s.Do("CONFIG", "RESETSTAT")
		runs, _, err := c.LatestRuns(t.Context(), []string{"leader"}, 1)
		if err != nil || len(runs["leader"]) != 1 || runs["leader"][0].Outcome != lockclient.RunRunning {
			t.Fatalf("LatestRuns = %v, %v; want one run in progress", runs, err)
		}
		return regexp.MustCompile(`hget:calls=\d+`).FindString(fmt.Sprint(s.Do("INFO", "commandstats")))
	}
	want := recordsRead()
	s.Do("ZADD", "peer:{leader}:q", 1, "a", 2, "b", 3, "c") // real waiters would run commands of their own
	if got := recordsRead(); got != want {
		t.Errorf("with three waiters, Redis counts %q, want %q as without them", got, want)
	}
}
