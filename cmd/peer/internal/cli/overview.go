package cli

import (
	"fmt"
	"strings"

	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/manual"
)

// commandGroups arranges the commands in the overview by what a user wants to do. Each group starts
// with the commands that a new user needs first.
var commandGroups = []struct {
	heading  string
	commands []string
}{
	{"Run it", []string{"dev", "agent", "reload", "leave"}},
	{"Members: who is alive", []string{"members", "join", "tags", "drain", "undrain", "forget", "rtt", "event"}},
	{"Services: discovery and load balancing", []string{"services", "next", "watch"}},
	{"Locks", []string{"lock", "locks", "unlock"}},
	{"Jobs and leaders", []string{"cron", "job", "jobs", "elect", "shards", "handover", "history", "suspend", "resume"}},
	{"Health", []string{"status", "doctor", "top", "alerts", "events", "health", "logs", "log-level", "debug"}},
	{"Set-up", []string{"config", "keygen", "keyring", "redis", "completion", "man", "version", "help"}},
}

// overview returns the text of `peer --help`.
func overview() string {
	var b strings.Builder
	b.WriteString("peer: cluster membership, service discovery, load balancing, locks and leader election.\n\nusage: peer COMMAND [FLAGS] [ARGUMENTS]\n")
	all := App().Commands
	for _, group := range commandGroups {
		var rows [][2]string
		for _, name := range group.commands {
			rows = append(rows, cmdline.Find(all, name).ListRow())
		}
		fmt.Fprintf(&b, "\n%s\n%s", group.heading, cmdline.Columns(rows))
	}
	return b.String() + "\n`peer dev` starts a test cluster on this host.\n" +
		"Each agent has a status page, by default at http://127.0.0.1:7980/.\nFor details run `peer help COMMAND` or `peer help TOPIC`. `peer help` lists the topics.\n"
}

// overviewWithTopics returns the text of `peer help`.
func overviewWithTopics() string {
	var rows [][2]string
	for _, name := range manual.Topics {
		page, _ := manual.Page(name)
		rows = append(rows, [2]string{name, manual.Title(page)})
	}
	return overview() + "\nManual topics\n" + cmdline.Columns(rows)
}
