package e2e

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/testcluster"
)

// The status warns about a member that uses a different Redis server, database or prefix, until
// that member leaves.
func TestStatusWarnsOfMembersWithDifferentRedis(t *testing.T) {
	for _, tt := range []struct {
		name   string
		change func(c *agent.RedisConfig, elsewhere string)
		split  bool
	}{
		{"same", func(*agent.RedisConfig, string) {}, false},
		{"no Redis", func(c *agent.RedisConfig, _ string) { c.URL = "" }, false},
		{"spelt otherwise", func(c *agent.RedisConfig, _ string) { c.URL = strings.Replace(c.URL, ":6379", ":06379", 1) + "/0" }, false},
		{"Redis is down", func(c *agent.RedisConfig, _ string) { c.URL = "redis://10.1.0.2:1" }, false},
		{"prefix", func(c *agent.RedisConfig, _ string) { c.Prefix = "mine:" }, true},
		{"database", func(c *agent.RedisConfig, _ string) { c.URL += "/1" }, true},
		{"server", func(c *agent.RedisConfig, elsewhere string) { c.URL = "redis://" + elsewhere }, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			testcluster.Virtual(t, func(w *testcluster.World) {
				other := testredis.StartSimulated(w.TB, w.Net().Host("10.1.0.2"))
				a := w.Start(testcluster.Spec{Name: "a", Redis: true})
				b := w.Start(testcluster.Spec{Name: "b", Redis: true, Join: []string{a.Addr()}, Config: func(c *agent.Config) { tt.change(&c.Redis, other.Addr()) }})
				check := func(split bool) {
					s, err := a.Client().Status(w.Context())
					if err != nil {
						w.Fatal(err)
					}
					named := false
					for _, x := range s.Warnings {
						if x.Code == "redis_differs" && strings.HasPrefix(x.Text, "b ") {
							named = true
						}
					}
					if named != split || s.Verdict.OK == split || strings.Contains(s.Verdict.Text, "locks ok") == split {
						w.Errorf("Status has Verdict = %+v and Warnings = %+v; want redis_differs reported = %v", s.Verdict, s.Warnings, split)
					}
				}
				w.Sleep(8 * time.Second)
				check(tt.split)
				w.Sleep(2 * time.Minute)
				check(tt.split)
				b.Stop()
				w.Sleep(5 * time.Second)
				check(false)
			})
		})
	}
}

// startWithPrefixes starts an agent for each letter, which is also its redis.prefix.
func startWithPrefixes(w *testcluster.World, letters string, change ...func(*agent.RedisConfig)) (nodes []*testcluster.Node) {
	var join []string
	for i, letter := range letters {
		n := w.Start(testcluster.Spec{Name: fmt.Sprint("n", i), Redis: true, Join: join, Config: func(c *agent.Config) {
			c.Redis.Prefix = string(letter)
			for _, f := range change {
				f(&c.Redis)
			}
		}})
		nodes = append(nodes, n)
		join = []string{nodes[0].Addr()}
	}
	return nodes
}

// granting returns a character for each node: + if it grants a lock, - if it refuses because Redis differs, and ? if
// it has yet to compare its Redis.
func granting(w *testcluster.World, nodes ...*testcluster.Node) (marks string) {
	for _, n := range nodes {
		lease, err := n.Client().Acquire(w.Context(), "probe", api.LockOptions{Wait: -1})
		refusals := map[string]string{"differs": "-", "uncompared": "?"}
		if p, ok := errors.AsType[*api.Problem](err); ok && p.Redis != nil && refusals[p.Redis.Cause] != "" {
			marks += refusals[p.Redis.Cause]
			continue
		}
		if err := cmp.Or(err, n.Client().Release(w.Context(), lease)); err != nil {
			w.Fatal(err)
		}
		marks += "+"
	}
	return marks
}

func TestOnlyMostMembersGrantLocks(t *testing.T) {
	for prefixes, want := range map[string]string{
		"aa": "++", "ab": "--", "aab": "++-", "abc": "---", "aabb": "----", "aabc": "----", "abbbcbb": "-+++-++",
	} {
		t.Run(prefixes, func(t *testing.T) {
			testcluster.Virtual(t, func(w *testcluster.World) {
				nodes := startWithPrefixes(w, prefixes)
				w.Sleep(10 * time.Second)
				if got := granting(w, nodes...); got != want {
					w.Errorf("the members that grant locks are %s, want %s", got, want)
				}
			})
		})
	}
}

func TestOneWrongHostStopsNobodyElseAndNoHolder(t *testing.T) {
	testcluster.Virtual(t, func(w *testcluster.World) {
		nodes := startWithPrefixes(w, "baa") // the first has no seeds, so it grants a lock at once
		wrong, right, rebooted := nodes[0], nodes[1], nodes[2]
		held, err := wrong.Client().Acquire(w.Context(), "held", api.LockOptions{TTL: time.Hour})
		if err != nil {
			w.Fatal(err)
		}
		w.Sleep(10 * time.Second)
		rebooted.Stop()
		w.Sleep(time.Minute)
		if got := granting(w, right, wrong); got != "+-" {
			w.Errorf("while the third member is down, the members that grant locks are %s, want +-", got)
		}
		if _, err := wrong.Client().Renew(w.Context(), held); err != nil {
			w.Errorf("the lock that the wrong host had granted was not renewed: %v", err)
		}
		wrong.Stop()
		wrong.Restart(func(s *testcluster.Spec) { s.Config = func(c *agent.Config) { c.Redis.Prefix = "a" } })
		w.Sleep(10 * time.Second)
		if got := granting(w, right, wrong); got != "++" || !w.Status(right).Verdict.OK {
			w.Errorf("after the fix, the members that grant locks are %s, and the verdict is %+v; want ++ and ok", got, w.Status(right).Verdict)
		}
	})
}

func TestBootingHostWithTheWrongRedisNeverGrantsALock(t *testing.T) {
	testcluster.Virtual(t, func(w *testcluster.World) {
		nodes := startWithPrefixes(w, "aab")
		for range 5 {
			if got := granting(w, nodes[2]); got == "+" {
				w.Fatal("the wrong host has granted a lock")
			}
		}
		if got := granting(w, nodes...); got != "++-" {
			w.Errorf("the members that grant locks are %s, want ++-", got)
		}
	})
}

func TestHostThatCannotJoinGrantsLocksOnlyIfItsRedisIsKnown(t *testing.T) {
	prefix := func(p string) func(*testcluster.Spec) {
		return func(s *testcluster.Spec) { s.Config = func(c *agent.Config) { c.Redis.Prefix = p } }
	}
	for name, tt := range map[string]struct {
		prefixes string
		change   func(*testcluster.Spec)
		want     string
	}{
		"it has agreed before":     {"aa", nil, "+"},
		"it has differed before":   {"ab", nil, "?"},
		"its settings are new":     {"aa", prefix("b"), "?"},
		"it only remembers others": {"ab", func(s *testcluster.Spec) { s.Join = nil }, "?"},
		"it may run alone": {"ab", func(s *testcluster.Spec) {
			s.Config = func(c *agent.Config) { c.AloneAfter = 30 * time.Second }
		}, "+"},
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.Virtual(t, func(w *testcluster.World) {
				nodes := startWithPrefixes(w, tt.prefixes)
				w.Sleep(10 * time.Second)
				nodes[1].Stop()
				nodes[0].Stop()
				nodes[1].Restart(tt.change)
				w.Sleep(time.Minute)
				if got := granting(w, nodes[1]); got != tt.want {
					w.Errorf("the restarted member's result is %s, want %s", got, tt.want)
				}
				if got := w.Status(nodes[1]).Locks.Backend.Uncompared; got != (tt.want == "?") {
					w.Errorf("uncompared in the status = %v, want %v", got, !got)
				}
			})
		})
	}
}

func TestLoneHostGrantsLocksAfterItHasWaitedForMembersThatDialIt(t *testing.T) {
	testcluster.Virtual(t, func(w *testcluster.World) {
		n := startWithPrefixes(w, "a")[0]
		if got := granting(w, n); got != "+" {
			w.Errorf("without seeds and with a new data dir, the result is %s, want +", got)
		}
		ownAddr := n.Addr()
		n.Stop()
		n.Restart(func(s *testcluster.Spec) {
			s.Join = []string{ownAddr}
			s.Config = func(c *agent.Config) { c.Redis.Prefix = "b" }
		})
		w.Sleep(6 * time.Second)
		if got, text := granting(w, n), w.Status(n).Verdict.Text; got != "?" || strings.Contains(text, "locks ok") {
			w.Errorf("within ten seconds, the result is %s and the headline %q, want ? and no claim about locks", got, text)
		}
		w.Sleep(3 * time.Second)
		if got := granting(w, n); got != "+" {
			w.Errorf("after ten seconds, the result is %s, want +", got)
		}
	})
}

// The cluster has shrunk to its first host, which is ready without the other one.
func TestHostThatWaitsForAMemberThatHasLeftNamesIt(t *testing.T) {
	testcluster.Virtual(t, func(w *testcluster.World) {
		nodes := startWithPrefixes(w, "aa")
		w.Sleep(10 * time.Second)
		nodes[1].Leave()
		w.Sleep(10 * time.Second)
		n := nodes[0]
		n.Stop()
		n.Restart(func(s *testcluster.Spec) { s.Config = func(c *agent.Config) { c.Redis.Prefix = "b" } })
		w.Sleep(15 * time.Second)
		if v := w.Status(n).Verdict; v.OK || !strings.Contains(v.Problems[0].Fix, "`peer forget n1`") {
			w.Errorf("the verdict = %+v, want an outage whose fix names n1", v)
		}
		if err := n.Client().Forget(w.Context(), "n1"); err != nil {
			w.Fatal(err)
		}
		w.Sleep(time.Second)
		if got, v := granting(w, n), w.Status(n).Verdict; got != "+" || !v.OK {
			w.Errorf("after the fix, the result is %s and the verdict %+v, want + and ok", got, v)
		}
	})
}

// All hosts have the first one as their seed. It returns with the wrong prefix, either with its data dir and without
// seeds, or rebuilt.
func TestFirstHostWithTheWrongRedisNeverGrantsALock(t *testing.T) {
	for _, isRebuilt := range []bool{false, true} {
		for _, isKilled := range []bool{false, true} {
			for _, absence := range []time.Duration{0, 5 * time.Second, 10 * time.Minute} {
				t.Run(fmt.Sprintf("rebuilt=%v killed=%v absence=%v", isRebuilt, isKilled, absence), func(t *testing.T) {
					testcluster.Virtual(t, func(w *testcluster.World) {
						nodes := startWithPrefixes(w, "aaa")
						first := nodes[0]
						ownAddr := first.Addr()
						w.Sleep(10 * time.Second)
						if isKilled {
							first.Kill()
						} else {
							first.Stop()
						}
						w.Sleep(absence)
						first.Restart(func(s *testcluster.Spec) {
							s.Config = func(c *agent.Config) {
								c.Redis.Prefix = "b"
								if isRebuilt {
									c.Join = []string{ownAddr}
									c.DataDir = "none"
								}
							}
						})
						for range 20 {
							if granting(w, first) == "+" {
								w.Fatal("the wrong host has granted a lock")
							}
							w.Sleep(time.Second)
						}
						if got := granting(w, nodes...); got != "-++" {
							w.Errorf("the members that grant locks are %s, want -++", got)
						}
					})
				})
			}
		}
	}
}

func TestOnlyMemberWithARedisGrantsLocksAtOnce(t *testing.T) {
	testcluster.Virtual(t, func(w *testcluster.World) {
		seed := w.Start(testcluster.Spec{Name: "seed"})
		n := w.Start(testcluster.Spec{Name: "n", Redis: true, Join: []string{seed.Addr()}})
		if got := granting(w, n); got != "+" {
			w.Errorf("the member's result is %s, want +", got)
		}
	})
}

// The marks of the first members are no longer in Redis, and they probe a newcomer only if it is a juror.
func TestLateWrongHostOfALargeClusterGrantsNoLocks(t *testing.T) {
	slow.Test(t)
	testcluster.Virtual(t, func(w *testcluster.World) {
		nodes := startWithPrefixes(w, strings.Repeat("a", 20))
		w.Sleep(10 * time.Second)
		w.StartRedis().RestartEmpty()
		for _, name := range []string{"late-1", "late-2", "late-3"} {
			late := w.Start(testcluster.Spec{Name: name, Redis: true, Join: []string{nodes[0].Addr()}})
			w.Sleep(10 * time.Second)
			if got := granting(w, nodes[0], nodes[19], late); got != "++-" {
				w.Errorf("with %s, the members that grant locks are %s, want ++-", name, got)
			}
		}
	})
}

func TestAllowTwoHoldersGrantsInSpiteOfAnotherRedisAndWarnsIfMembersDiffer(t *testing.T) {
	testcluster.Virtual(t, func(w *testcluster.World) {
		nodes := startWithPrefixes(w, "ab", func(c *agent.RedisConfig) { c.AllowTwoHolders = c.Prefix == "a" })
		w.Sleep(10 * time.Second)
		if got := granting(w, nodes...); got != "+-" {
			w.Errorf("the members that grant locks are %s, want +-", got)
		}
		for _, n := range nodes {
			namesSetting := func(x api.Warning) bool { return strings.Contains(x.Text, "redis.allow_two_holders") }
			if warnings := w.Status(n).Warnings; !slices.ContainsFunc(warnings, namesSetting) {
				w.Errorf("the warnings are %+v, want one about redis.allow_two_holders", warnings)
			}
		}
	})
}
