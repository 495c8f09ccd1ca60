package backend

import (
	"errors"
	"strings"
	"testing"
	"time"
)

// Each error reply maps to a clear message, across Redis versions and whether or not it comes from
// a script.
func TestErrorRepliesMapToMessagesAndFixes(t *testing.T) {
	const sha = "0123456789abcdef0123456789abcdef01234567"
	for _, tt := range []struct {
		reply string
		cause string
		text  string
	}{
		{"WRONGTYPE Operation against a key holding the wrong kind of value", CauseWrongType, "the lock's key holds another program's value"},
		{"WRONGTYPE Operation against a key holding the wrong kind of value script: " + sha + ", on @user_script:115.", CauseWrongType, "the lock's key holds another program's value"},
		{"ERR Error running script (call to f_" + sha + "): @user_script:115: WRONGTYPE Operation against a key holding the wrong kind of value", CauseWrongType, "the lock's key holds another program's value"},
		{"ERR Error running script (call to f_" + sha + "): @user_script:7: @user_script: 7: -OOM command not allowed when used memory > 'maxmemory'.", CauseMemory, "its memory is full"},
		{"OOM command not allowed when used memory > 'maxmemory'. script: " + sha + ", on @user_script:3.", CauseMemory, "its memory is full"},
		{"READONLY You can't write against a read only replica. script: " + sha + ", on @user_script:3.", CauseReadOnly, "it is a replica and takes no writes"},
		{"NOPERM this user has no permissions to run the 'select' command", CausePermission, "its user may not run SELECT (+select)"},
		{"NOPERM User peer has no permissions to run the 'script|load' command", CausePermission, "its user may not run SCRIPT|LOAD (+script|load)"},
		{"NOPERM No permissions to access a key", CausePermission, "its user may not use the keys of the lock (~PREFIX*)"},
		{"NOPERM this user has no permissions to access one of the channels used as arguments", CausePermission, "its user may not use the channels of the lock (&PREFIX*)"},
		{"ERR ACL failure in script: User peer has no permissions to run the 'getset' command script: " + sha + ", on @user_script:9.", CausePermission, "its user may not run GETSET (+getset)"},
		{"ERR The user executing the script can't run this command or subcommand", CausePermission, "the Redis user lacks a permission"},
		{"ERR Error running script (call to f_" + sha + "): @user_script:5: The user executing the script can't access at least one of the keys mentioned in the command arguments", CausePermission, "its user may not use the keys of the lock (~PREFIX*)"},
		{"ERR max number of clients reached", CauseClients, "it has reached its connection limit"},
		{"ERR DB index is out of range", CauseDatabase, "it has no database with this number"},
		{"ERR unknown command 'SUBSCRIBE', with args beginning with: 'peer:process:a'", CauseCommand, "it does not know the command SUBSCRIBE"},
		{"ERR unknown command `subscribe`, with args beginning with: `x`, ", CauseCommand, "it does not know the command SUBSCRIBE"},
		{"ERR unknown command", CauseCommand, "it does not know the command that was sent"},
		{"MOVED 3999 127.0.0.1:6381", CauseOther, movingText},
		{"ERR this is new script: " + sha + ", on @user_script:115.", CauseOther, "ERR this is new"},
	} {
		err := classifyReply("", errors.New(tt.reply), tt.reply)
		cause := err.Cause
		fix := err.Fix
		if cause != tt.cause || err.Error() != tt.text {
			t.Errorf("classifyReply(%s)\n got cause %q, text %q\nwant cause %q, text %q", tt.reply, cause, err, tt.cause, tt.text)
		}
		if cause != CauseOther && fix == "" {
			t.Errorf("the error for reply %s suggests no fix", tt.reply)
		}
		if errors.Unwrap(err).Error() != tt.reply {
			t.Errorf("the error does not unwrap to %s", tt.reply)
		}
	}
	for _, m := range replyRules {
		if strings.ContainsAny(m.text, "@") || m.text == "" || m.fix == "" {
			t.Errorf("rule %s has text %q and fix %q, want both set and no @ in the text", m.prefix, m.text, m.fix)
		}
	}
}

// Redis reports only the script line of a refused command, so the client looks up the command's
// name.
func TestErrorNamesTheCommandThatRedisRefused(t *testing.T) {
	const source = "local call = redis.call\nlocal t = call('TIME')\nreturn redis.call(ARGV[1], 'channel', '')\n"
	for reply, want := range map[string]string{
		"ERR This Redis command is not allowed from script script: 1a, on @user_script:2.":                                       "it refuses the command TIME inside a script",
		"ERR Unknown Redis command called from script script: 1a, on @user_script:3.":                                            "it refuses the command PUBLISH inside a script",
		"ERR Error running script (call to f_1a): @user_script:2: @user_script: 2: Unknown Redis command called from Lua script": "it refuses the command TIME inside a script",
		"ERR The user executing the script can't run this command or subcommand script: 1a, on @user_script:2.":                  "its user may not run TIME (+time)",
		"ERR This Redis command is not allowed from script script: 1a, on @user_script:99.":                                      refusedInScript,
	} {
		err := classifyReply("", errors.New(reply), reply)
		nameRefusedCommand(err, source)
		if err.Error() != want || err.Action != Final {
			t.Errorf("nameRefusedCommand for the reply %s\n got text %q, action %d\nwant text %q, action Final", reply, err, err.Action, want)
		}
	}
}

// classifyReply always wraps the original error, and suggests a fix for each known cause. The
// leading error code takes precedence over the rest of the reply.
func FuzzRefused(f *testing.F) {
	for _, s := range []string{
		"", "NOPERM User a has no permissions to run the 'eval' command", "ERR unknown command 'x'",
		"ERR Error running script (call to f_1): @user_script:1: -OOM x", "READONLY x script: 1a, on @user_script:3.",
	} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		reply := errors.New(s)
		e := classifyReply("", reply, s)
		lacksFix := e.Cause != CauseOther && e.Fix == ""
		if !errors.Is(e, reply) || lacksFix {
			t.Errorf("%q: classified error = %+v, want it to wrap the reply and suggest a fix", s, e)
		}
		if e := classifyReply("", reply, "WRONGPASS "+s); e.Cause != CausePassword {
			t.Errorf("WRONGPASS %q: cause = %v, want CausePassword", s, e.Cause)
		}
	})
}

func TestBackoffDelayStaysWithinBounds(t *testing.T) {
	for attempt := range 20 {
		for range 100 {
			if d := Backoff(attempt); d < 50*time.Millisecond || d > 1500*time.Millisecond {
				t.Fatalf("Backoff(%d) = %v, want 50ms to 1.5s", attempt, d)
			}
		}
	}
}

func TestRefusedINFONamesTheQuietTime(t *testing.T) {
	const reply = "ERR This Redis command is not allowed from script script: 1a, on @user_script:1."
	for command, want := range map[string]bool{"INFO": true, "TIME": false} {
		err := classifyReply("", errors.New(reply), reply)
		nameRefusedCommand(err, "return redis.call('"+command+"')")
		if got := strings.Contains(err.Fix, "QuietAfterStart"); got != want {
			t.Errorf("the fix for a refused %s names the quiet time = %v, want %v: %s", command, got, want, err.Fix)
		}
	}
}
