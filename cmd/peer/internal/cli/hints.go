package cli

import (
	"fmt"
	"slices"

	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/manual"
)

// commandHint returns advice for a word that new users try as a command, or "". Users tend to run
// a suggestion unchecked, so a hint that names a disruptive command says what that command does.
func commandHint(word string) string {
	switch word {
	case "start", "run", "serve", "server", "daemon", "up":
		return "`peer agent` runs this host's agent, and `peer dev` runs a test cluster"
	case "stop", "shutdown", "down":
		return "to stop this host's agent, use `peer leave` or your service manager"
	case "restart":
		return "restart the agent with your service manager, or apply new settings with `peer reload`"
	case "list", "ls", "ps":
		return "try `peer members`, `peer services` or `peer locks`"
	case "nodes", "peers", "hosts":
		return didYouMean("members")
	case "leader", "leaders", "elections", "owner", "owners":
		return didYouMean("shards")
	case "pause", "disable":
		return "`peer suspend` stops a job or an election on all hosts"
	case "joi", "jon": // as close to "job"
		return didYouMean("join")
	case "catalog":
		return didYouMean("services")
	case "info":
		return didYouMean("status")
	case "monitor":
		return didYouMean("logs")
	case "init", "validate":
		return didYouMean("config " + word)
	case "register":
		return didYouMean("services register")
	case "deregister", "unregister":
		return "`peer services deregister` removes a registered service"
	case "maint":
		return "`peer drain` takes this host out of rotation"
	case "force-leave":
		return "`peer forget` removes a member that will not come back"
	case "exec", "query":
		return "`peer event` triggers the handlers that you start with `peer watch --event`"
	case "kv":
		return "peer has no key-value store; see `peer help declined` for alternatives"
	}
	if slices.Contains(manual.Topics, word) {
		return didYouMean("help " + word)
	}
	return ""
}

// listingCommands has the command that lists what another command starts.
var listingCommands = map[string]string{"job": "jobs", "lock": "locks", "elect": "shards"}

// listHint returns an error for a command line such as `peer job list`, and otherwise nil. A lock that
// is really called "list" is followed by a COMMAND.
func listHint(c *cmdline.Call) error {
	if len(c.Args) != 1 || !slices.Contains([]string{"list", "ls"}, c.Args[0]) {
		return nil
	}
	command, ok := listingCommands[c.Name]
	if !ok {
		return nil
	}
	return exit.Usagef("`--` and a COMMAND are missing; to see a list, use `peer %s`", command)
}

func didYouMean(command string) string {
	return fmt.Sprintf("did you mean %q?", "peer "+command)
}
