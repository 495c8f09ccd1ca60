package redisadmin

import "testing"

func TestPasswordPlan(t *testing.T) {
	onAll := func(changes ...string) (lines []string) {
		for _, change := range changes {
			for _, n := range []string{"sentinel-a", "sentinel-b", "sentinel-c", "redis-a", "redis-b", "redis-c"} {
				lines = append(lines, n+": "+change)
			}
		}
		return lines
	}
	adding := func() *site {
		s := runningSite("b")
		s.want.newPassword = "new"
		return s
	}
	// added has the new password in use and in its files, and accepts these.
	added := func(accepted ...string) *site {
		s := runningSite("b")
		s.want.password = "new"
		s.want.sentinelPassword = "new"
		s.eachNode(func(n *node) {
			n.users = usersWith(accepted...)
			n.config["masterauth"] = "new"
			n.config["sentinel-pass"] = "new"
		})
		return s
	}
	checkPlans(t, func(s *site) plan { return planPassword(s.report(), s.want) }, map[string]planCase{
		"all accept it before any uses it": {adding(), nil, onAll("accept", "use")},
		"a second --add":                   {added("old", "new"), func(s *site) { s.want.newPassword = "new" }, []string{"done"}},
		"a Sentinel is down":               {adding(), func(s *site) { s.turnOff("c") }, []string{"wait: sentinel-c does not respond"}},
		"a server is down":                 {adding(), func(s *site) { s.server["c"].err = errSilent }, []string{"wait: redis-c does not respond"}},
		"a server is unknown":              {adding(), func(s *site) { s.want.servers = 5 }, []string{"wait: the Sentinels know only 3 of the 5"}},
		"a Sentinel is not listed":         {adding(), func(s *site) { s.sentinel["c"].id = "other" }, []string{"exit 77: redis.url does not list the Sentinel"}},
		"a host is not set up":             {adding(), func(s *site) { s.reinstall("c") }, []string{"exit 77: sentinel-c has no password"}},
		"an aclfile":                       {adding(), func(s *site) { s.server["c"].config["aclfile"] = "users.acl" }, []string{"exit 77: redis-c keeps"}},

		"--finish":          {added("old", "new"), nil, onAll("refuse all other")},
		"a second --finish": {added("new"), nil, []string{"done"}},
		"--finish before the files are copied": {added("old", "new"), func(s *site) {
			s.want.password = "old"
			s.want.sentinelPassword = "old"
		}, []string{"exit 77: redis-a does not use the password in redis.password_file"}},
		"--finish with an old sentinel.key": {added("old", "new"), func(s *site) { s.want.sentinelPassword = "old" }, []string{"exit 77: this would lock the agents out"}},
		"Sentinels that were left on the old password": {added("new"), func(s *site) {
			s.want.newPassword = "new"
			s.sentinel["a"].users = usersWith("old")
			s.sentinel["a"].config["sentinel-pass"] = ""
		}, []string{"sentinel-a: accept", "sentinel-a: use"}},
	})
}
