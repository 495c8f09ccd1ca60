package agent_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/testcluster"
)

// withPrefix gives a host another keyspace, as another Redis would.
func withPrefix(prefix string) func(*testcluster.Spec) {
	return func(s *testcluster.Spec) { s.Config = func(c *agent.Config) { c.Redis.Prefix = prefix } }
}

func startWithPrefix(w *testcluster.World, name, prefix string, seeds ...string) *testcluster.Node {
	spec := testcluster.Spec{Name: name, Redis: true, Join: seeds}
	withPrefix(prefix)(&spec)
	return w.Start(spec)
}

// suspendedOnceGranting returns the names that are suspended when n first grants a lock.
func suspendedOnceGranting(w *testcluster.World, n *testcluster.Node) string {
	w.Helper()
	lease, err := n.Client().Acquire(w.Context(), "probe", api.LockOptions{Wait: time.Minute})
	for tries := 0; err != nil && tries < 20; tries++ { // each request waits two seconds for the comparison
		lease, err = n.Client().Acquire(w.Context(), "probe", api.LockOptions{Wait: time.Minute})
	}
	list, listErr := n.Client().Suspensions(w.Context())
	if err := errors.Join(err, listErr, n.Client().Release(w.Context(), lease)); err != nil {
		w.Fatal(err)
	}
	var names []string
	for _, s := range list.Suspensions {
		names = append(names, s.Name)
	}
	return fmt.Sprint(names)
}

// Host b has missed the resume of one name, and moves first.
func TestSuspensionsAndResumesMoveWithTheCluster(t *testing.T) {
	testcluster.Virtual(t, func(w *testcluster.World) {
		a := startWithPrefix(w, "a", "old")
		b := startWithPrefix(w, "b", "old", a.Addr())
		suspend(w, a, "backup", api.SuspendRequest{Force: true})
		suspend(w, a, "resumed", api.SuspendRequest{Force: true})
		w.Sleep(15 * time.Second)
		b.Stop()
		if err := a.Client().Resume(w.Context(), "resumed"); err != nil {
			w.Fatal(err)
		}
		a.Stop()
		b.Restart(func(s *testcluster.Spec) {
			s.Config = func(c *agent.Config) { c.Redis.Prefix, c.AloneAfter = "new", time.Second }
		})
		if got := suspendedOnceGranting(w, b); got != "[backup resumed]" {
			w.Errorf("b has moved %s, want both names", got)
		}
		a.Restart(withPrefix("new"))
		if got := suspendedOnceGranting(w, a); got != "[backup]" || strings.Contains(a.Log(), "dropped") {
			w.Errorf("after a has moved, %s is suspended, want only backup, and no warning in the log:\n%s", got, a.Log())
		}
	})
}

func TestStagingWithAMistypedRedisSuspendsNothingThatProductionKnows(t *testing.T) {
	for _, isAlone := range []bool{true, false} {
		t.Run(fmt.Sprint("alone=", isAlone), func(t *testing.T) {
			testcluster.Virtual(t, func(w *testcluster.World) {
				production := startWithPrefix(w, "p", "production")
				runPeriodic(w, production, "backup", time.Hour)
				staging := startWithPrefix(w, "s", "staging")
				if !isAlone {
					startWithPrefix(w, "s2", "staging", staging.Addr())
					suspend(w, staging, "unknown-there", api.SuspendRequest{Force: true})
				}
				suspend(w, staging, "backup", api.SuspendRequest{Force: true})
				w.Sleep(15 * time.Second)
				staging.Stop()
				staging.Restart(withPrefix("production"))
				w.Sleep(time.Minute)
				if got := suspendedOnceGranting(w, production); got != "[]" {
					w.Errorf("in production, %s is suspended, want nothing", got)
				}
				if isLogged := strings.Contains(staging.Log(), "dropped a stored suspension"); isLogged != isAlone {
					w.Errorf("the log mentions a dropped suspension = %v, want %v", isLogged, isAlone)
				}
			})
		})
	}
}

func TestHostBringsNoSuspensionFromAWrongRedisOrACopiedDataDir(t *testing.T) {
	testcluster.Virtual(t, func(w *testcluster.World) {
		production := startWithPrefix(w, "p", "production")
		startWithPrefix(w, "p2", "production", production.Addr())
		staging := startWithPrefix(w, "s", "staging")
		suspend(w, staging, "backup", api.SuspendRequest{Force: true})
		mistyped := startWithPrefix(w, "p3", "staging", production.Addr())
		w.Sleep(time.Minute)
		mistyped.Stop()
		mistyped.Restart(withPrefix("production"))
		if got := suspendedOnceGranting(w, mistyped); got != "[]" {
			w.Errorf("the corrected host has brought %s along, want nothing", got)
		}
		staging.Stop()
		staging.Restart(func(s *testcluster.Spec) {
			s.Config = func(c *agent.Config) { c.Name, c.Redis.Prefix = "clone", "production" }
		})
		if got := suspendedOnceGranting(w, staging); got != "[]" {
			w.Errorf("the clone has brought %s along, want nothing", got)
		}
	})
}
