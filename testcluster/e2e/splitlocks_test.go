package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/testcluster"
	"github.com/peerhq/peer/testcluster/testredis"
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
