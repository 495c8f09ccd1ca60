package backend

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/peerhq/peer/internal/base/naming"
)

// An Action is the way in which an error is handled.
type Action int

// The actions. A client that waits for a lock gives up only after Final. A client that holds a lock
// keeps it until its deadline, whatever the action.
const (
	NeedsOperator Action = iota // needs an operator: new requests fail, waiters and holders retry
	Retry                       // transient: retry
	Redirect                    // retry at the server that the reply names, which go-redis does
	Reconnect                   // resolve the name again, and retry over a new connection
	LoadScript                  // retry with the source of the script
	Final                       // retrying cannot help
)

const (
	passwordFix         = "this Redis wants a password: set %s; if a password file is already set, check that it is not blank"
	unneededPasswordFix = "this Redis has no password set: remove it from the settings"
	rightsFix           = "give its ACL user the rights that the lock needs: `peer help security` lists them"
	primaryFix          = "connect to the primary, not to a replica"
	proxyFix            = "connect to Redis itself, or use a proxy that forwards scripts, PUBLISH and SUBSCRIBE"
	refusedInScript     = "it refuses a command inside a script"
	unnamedRight        = "the Redis user lacks a permission"
	scriptFix           = "locks need that command: use a Redis 6 or later, or a Valkey, that has not disabled it; `peer help redis` lists hosted services"
	movingText          = "the Cluster is moving the lock to another node"
	movingFix           = "wait until its slot has moved; held locks stay valid"
	unservedText        = "the Cluster does not serve all its slots"
	unservedFix         = "see CLUSTER INFO there"
)

// A replyRule classifies the error replies that begin with prefix. cause, text and fix become the
// Cause, the message and the Fix of the Error.
type replyRule struct {
	prefix           string
	action           Action
	cause, text, fix string
}

// replyRules are the error replies of Redis, Valkey and proxies in front of them, by prefix. The
// first match counts. %s in text stands for the quoted word in the reply, and in fix for the
// options that take the password. After any other reply the action is
// NeedsOperator, and the command may have run in part.
var replyRules = []replyRule{
	{"NOSCRIPT", LoadScript, CauseOther, "it does not cache Lua scripts", proxyFix},

	{"MOVED", Redirect, CauseOther, movingText, movingFix},
	{"ASK ", Redirect, CauseOther, movingText, movingFix},

	{"READONLY", Reconnect, CauseReadOnly, "it is a replica and takes no writes", primaryFix},
	{"REDIRECT", Reconnect, CauseReadOnly, "it is a replica and takes no writes", primaryFix},
	{"MASTERDOWN", Reconnect, CauseReadOnly, "it is a replica that has lost its primary", primaryFix},
	{"ERR WAIT cannot be used with", Reconnect, CauseReadOnly, "it is a replica and takes no writes", primaryFix},
	{"UNBLOCKED", Reconnect, CauseReadOnly, "it has just become a replica", primaryFix},

	{"TRYAGAIN", Retry, CauseOther, movingText, movingFix},
	{"ERR Script attempted to access a non local key", Retry, CauseOther, movingText, movingFix},
	{"Lua script attempted to access a non local key", Retry, CauseOther, movingText, movingFix},
	{"CLUSTERDOWN", Retry, CauseOther, unservedText, unservedFix},
	{"ERR Script attempted to execute a write command while the cluster is down", Retry, CauseOther, unservedText, unservedFix},
	{"LOADING", Retry, CauseLoading, "it is still loading its data", "wait until Redis has finished loading"},
	{"BUSY", Retry, CauseOther, "it is busy with another program's script", "wait, or send it SCRIPT KILL"},
	{"NOREPLICAS", Retry, CauseReadOnly, "it is refusing writes", "this Redis has too few replicas to accept writes"},
	{"IDONTKNOW", Retry, CauseOther, "it does not know the primary yet", "wait"},
	{"no upstream host", Retry, CauseOther, "it is a proxy that cannot reach its Redis", "wait for the failover, or see the proxy's log"},

	{"MISCONF", NeedsOperator, CauseReadOnly, "it is refusing writes because it cannot save them", "this Redis cannot save to its disk: see its log"},
	{"OOM", NeedsOperator, CauseMemory, "its memory is full", "raise maxmemory, or free memory"},
	{"ERR max number of clients", NeedsOperator, CauseClients, "it has reached its connection limit", "raise maxclients there, or close unused connections"},
	{"ERR No such master", NeedsOperator, CauseOther, "it knows no primary with this name", "check the name in the redis url"},

	{"WRONGPASS", Final, CausePassword, "it does not accept this user and password", "check the user name, and %s"},
	{"NOAUTH", Final, CausePassword, "no password was sent", passwordFix},
	{"ERR Protocol error: unauthenticated", Final, CausePassword, "no password was sent", passwordFix},
	{"ERR AUTH", Final, CausePassword, "a password was sent, but none is required", unneededPasswordFix},
	{"ERR Client sent AUTH", Final, CausePassword, "a password was sent, but none is required", unneededPasswordFix},
	{"ERR invalid password", Final, CausePassword, "it does not accept this password", "check %s"},
	{
		"DENIED", Final, CausePassword, "it has no password, so it is in protected mode and accepts only local connections",
		"set a password there (requirepass), or protected-mode no in a network that you trust",
	},
	{"NOPERM", Final, CausePermission, "the Redis user may not run this command", rightsFix}, // describeMissingRight refines the text
	{"ERR ACL failure in script", Final, CausePermission, "the Redis user may not run this command", rightsFix},
	{"ERR The user executing the script can't", Final, CausePermission, "the Redis user may not run this command", rightsFix},
	{"The user executing the script can't", Final, CausePermission, "the Redis user may not run this command", rightsFix},
	{"WRONGTYPE", Final, CauseWrongType, "the lock's key holds another program's value", "change the prefix, or delete the key"},
	{
		"ERR DB index is out of range", Final, CauseDatabase, "it has no database with this number",
		"change the number at the end of the redis url: `CONFIG GET databases` says how many there are",
	},
	{"ERR invalid DB index", Final, CauseDatabase, "it has no database with this number", "change the number at the end of the redis url"},
	{
		"ERR SELECT is not allowed in cluster mode", Final, CauseDatabase, "it is a Cluster, which has no databases",
		"write redis+cluster:// in the redis url, and no number at its end",
	},
	{
		"ERR This instance has cluster support disabled", Final, CauseCommand,
		"it is not a Cluster", "write redis:// instead of redis+cluster:// in the redis url",
	},
	{"CROSSSLOT", Final, CauseCommand, "it does not keep the keys of a lock in one slot", "configure it to hash only the part of a key between { and }"},
	{"ERR unknown command", Final, CauseCommand, "it does not know the command %s", proxyFix},
	{"ERR unsupported command", Final, CauseCommand, "it does not know the command %s", proxyFix},
	{"ERR Unknown Redis command called from", Final, CauseCommand, refusedInScript, scriptFix},
	{"Unknown Redis command called from", Final, CauseCommand, refusedInScript, scriptFix},
	{"ERR Unknown command called from", Final, CauseCommand, refusedInScript, scriptFix},
	{"ERR This Redis command is not allowed from script", Final, CauseCommand, refusedInScript, scriptFix},
	{"This Redis command is not allowed from script", Final, CauseCommand, refusedInScript, scriptFix},
	{"ERR This Valkey command is not allowed from script", Final, CauseCommand, refusedInScript, scriptFix},
}

// firstCommands are the commands with which a client finds out that its server is not Redis itself.
var firstCommands = []string{"EVALSHA", "EVAL", "SCAN", "SELECT"}

// passwordOptions names the places where a password can be given.
func passwordOptions() string {
	return naming.Choose(
		"Config.PasswordFile, or the password in Config.URL or in your own client",
		"redis.password_file / PEER_REDIS_PASSWORD_FILE, or the password in PEER_REDIS_URL",
	)
}

// withWaitFix returns err, the result of WAIT, with the fix for a Redis that lacks that command.
func withWaitFix(err error) error {
	if e, ok := errors.AsType[*Error](err); ok && e.Cause == CauseCommand {
		e.Fix = "turn off " + naming.Choose("Config.WaitReplicas", "--wait-replicas (redis.wait_replicas)") + ", or use a Redis that has WAIT"
	}
	return err
}

// classifyReply converts the error reply text, which err contains, to an *Error. Its message is a
// sentence without script hashes, line numbers and Lua terms.
func classifyReply(addr string, err error, text string) *Error {
	e := &Error{Addr: addr, Cause: CauseOther, Err: err, text: strings.TrimPrefix(stripScriptLocation(text), "-"), replied: true}
	i := slices.IndexFunc(replyRules, func(m replyRule) bool { return strings.HasPrefix(e.text, m.prefix) })
	if i < 0 { // a script may have wrapped it
		i = slices.IndexFunc(replyRules, func(m replyRule) bool {
			return strings.Contains(e.text, ": "+m.prefix) || strings.Contains(e.text, ": -"+m.prefix)
		})
	}
	if i >= 0 {
		m := replyRules[i]
		e.Cause = m.cause
		e.Fix = strings.ReplaceAll(m.fix, "%s", passwordOptions())
		e.Action = m.action
		e.notExecuted = true
		switch {
		case m.cause == CausePermission:
			e.text = describeMissingRight(e.text)
		case strings.Contains(m.text, "%s"):
			command := quotedCommand(e.text)
			e.text = fmt.Sprintf(m.text, command)
			if slices.Contains(firstCommands, command) {
				e.Fix = "if it is a Sentinel, write redis+sentinel://HOST/NAME in the redis url; otherwise " + e.Fix
			}
		default:
			e.text = m.text
		}
	}
	return e
}

var (
	// Redis before 7 writes the script location before the error, later versions after it.
	scriptBefore = regexp.MustCompile(`^(?:ERR )?(?:Error running script \(call to \w+\): )?(?:@?user_script:\s?\d+: )+`)
	scriptAfter  = regexp.MustCompile(` script: \w+, on @user_script:\d+\.?$`)
	scriptLine   = regexp.MustCompile(`@user_script: ?(\d+)`)
	luaCall      = regexp.MustCompile(`call\((?:'([A-Z]+)')?`)
	inQuotes     = regexp.MustCompile("['`]([A-Za-z0-9|_.-]+)['`]")
)

// stripScriptLocation returns an error reply without the script's hash and line number.
func stripScriptLocation(text string) string {
	return scriptAfter.ReplaceAllString(scriptBefore.ReplaceAllString(text, ""), "")
}

// quotedCommand returns the command that text names in quotes, or a placeholder.
func quotedCommand(text string) string {
	if m := inQuotes.FindStringSubmatch(text); m != nil {
		return strings.ToUpper(m[1])
	}
	return "that was sent"
}

// describeMissingRight returns a sentence that names the ACL right which the reply text says is
// missing.
func describeMissingRight(text string) string {
	low := strings.ToLower(text)
	switch command := inQuotes.FindStringSubmatch(text); {
	case strings.Contains(low, "channel"):
		return "its user may not use the channels of the lock (&PREFIX*)"
	case strings.Contains(low, "key"):
		return "its user may not use the keys of the lock (~PREFIX*)"
	case command != nil && strings.Contains(low, "command"):
		return "its user may not run " + strings.ToUpper(command[1]) + " (+" + strings.ToLower(command[1]) + ")"
	}
	return unnamedRight
}

// nameRefusedCommand adds the command to the message of err, if Redis has refused one inside the
// script source without naming it. The reply gives only the line of the script.
func nameRefusedCommand(err error, source string) {
	e, ok := errors.AsType[*Error](err)
	if !ok || !e.replied {
		return
	}
	command := commandInLine(source, e.Err.Error())
	switch {
	case command == "":
	case e.text == refusedInScript:
		e.text = "it refuses the command " + command + " inside a script"
		if command == "INFO" {
			e.Fix = "turn off " + naming.Choose("Config.QuietAfterStart", "redis.quiet_after_start") + ", which needs that command"
		}
	case e.text == unnamedRight:
		e.text = describeMissingRight("command '" + command + "'")
	}
}

// commandInLine returns the command in the line of source that the error reply names. It is empty
// unless that line has exactly one.
func commandInLine(source, reply string) string {
	location := scriptLine.FindStringSubmatch(reply)
	if location == nil {
		return ""
	}
	lines := strings.Split(source, "\n")
	number, _ := strconv.Atoi(location[1])
	if number < 1 || number > len(lines) {
		return ""
	}
	calls := luaCall.FindAllStringSubmatch(lines[number-1], -1)
	if len(calls) != 1 {
		return ""
	}
	return cmp.Or(calls[0][1], "PUBLISH") // only PUBLISH and SPUBLISH are chosen at run time
}
