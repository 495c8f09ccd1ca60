package redisadmin

import (
	"fmt"
	"strings"
	"testing"
)

// sentTo returns the commands that p sends to the server with this label, with a line for each change.
func sentTo(p plan, label string) string {
	var text strings.Builder
	text.WriteString("\n")
	for _, c := range p.changes {
		if c.Server != label {
			continue
		}
		var commands []string
		for _, args := range c.commands {
			commands = append(commands, strings.TrimSpace(fmt.Sprintln(args...)))
		}
		text.WriteString(strings.Join(commands, "; ") + "\n")
	}
	return strings.NewReplacer(hashRule("old"), "#old", hashRule("new"), "#new").Replace(text.String())
}

func TestPlansSendTheseCommands(t *testing.T) {
	s := runningSite("c")
	s.reinstall("c")
	join := planSetup(s.report(), s.want)

	s = runningSite("b")
	s.sentinel["c"].view.Master["quorum"] = "3"
	shrink := planSetup(s.report(), s.want)

	s = runningSite("b")
	s.want.newPassword = "new"
	add := planPassword(s.report(), s.want)

	s.want = goal{name: exampleName, servers: 3, password: "new", sentinelPassword: "new"}
	s.eachNode(func(n *node) {
		n.users = usersWith("old", "new")
		n.config["masterauth"] = "new"
		n.config["sentinel-pass"] = "new"
	})
	finish := planPassword(s.report(), s.want)

	for name, tt := range map[string]struct{ got, want string }{
		"setup of a Redis": {sentTo(join, "redis-c"), `
CONFIG SET appendfsync everysec; CONFIG SET appendonly yes
CONFIG SET appendfsync always; CONFIG REWRITE
CONFIG SET repl-diskless-sync-delay 2; CONFIG REWRITE
CONFIG SET masterauth old; CONFIG SET requirepass old; ACL SETUSER default resetpass #old; CONFIG REWRITE
REPLICAOF 10.0.0.1 6379; CONFIG REWRITE
CONFIG SET bind * -::*; CONFIG REWRITE
`},
		"setup of a Sentinel": {sentTo(join, "sentinel-c"), `
SENTINEL CONFIG SET sentinel-pass old; ACL SETUSER default resetpass #old; SENTINEL FLUSHCONFIG
SENTINEL REMOVE mymaster; SENTINEL FLUSHCONFIG
SENTINEL MONITOR mymaster 10.0.0.1 6379 2; SENTINEL SET mymaster auth-pass old; ` +
			`SENTINEL SET mymaster down-after-milliseconds 5000 failover-timeout 10000; SENTINEL FLUSHCONFIG
`},
		"setup after the cluster has shrunk": {sentTo(shrink, "sentinel-c"), `
SENTINEL SET mymaster quorum 2; SENTINEL FLUSHCONFIG
`},
		"--add on a Redis": {sentTo(add, "redis-a"), `
ACL SETUSER default #new; CONFIG REWRITE
CONFIG SET masterauth new; CONFIG REWRITE
`},
		"--add on a Sentinel": {sentTo(add, "sentinel-a"), `
ACL SETUSER default #new; SENTINEL FLUSHCONFIG
SENTINEL SET mymaster auth-pass new; SENTINEL CONFIG SET sentinel-pass new; SENTINEL FLUSHCONFIG
`},
		"--finish on a Redis": {sentTo(finish, "redis-a"), `
CONFIG SET requirepass new; ACL SETUSER default resetpass #new; CONFIG REWRITE
`},
		"--finish on a Sentinel": {sentTo(finish, "sentinel-a"), `
ACL SETUSER default resetpass #new; SENTINEL FLUSHCONFIG
`},
	} {
		if tt.got != tt.want {
			t.Errorf("%s sends%swant%s", name, tt.got, tt.want)
		}
	}
}

func TestCommandsEndBySavingTheSentinels(t *testing.T) {
	s := runningSite("b")
	for name, tt := range map[string]struct {
		plan plan
		want string
	}{
		"setup":    {planSetup(s.report(), s.want), "sentinel-b "},
		"password": {planPassword(s.report(), s.want), "sentinel-a sentinel-b sentinel-c "},
	} {
		var got strings.Builder
		for _, n := range tt.plan.mustSave {
			got.WriteString(n.label + " ")
		}
		if got.String() != tt.want {
			t.Errorf("%s saves %q, want %q", name, got.String(), tt.want)
		}
	}
}
