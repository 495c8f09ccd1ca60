package lockclient

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"strings"
	"sync/atomic"
	"syscall"

	"github.com/redis/go-redis/v9"
)

// A refusal is an error reply of Redis as a sentence for people, without script hashes,
// line numbers and Lua's words. It unwraps to the original error.
type refusal struct {
	text string
	err  error
}

func (e *refusal) Error() string { return e.text }
func (e *refusal) Unwrap() error { return e.err }

const (
	passwordFile = "this Redis wants a password: set the password file"
	rightsFix    = "give its ACL user the rights that the lock needs: `peer help security` lists them"
	primaryFix   = "connect to the primary, not to a replica"
	proxyFix     = "connect to Redis itself: a proxy between must pass scripts, PUBLISH and SUBSCRIBE"
)

// replies are the known error replies of Redis, by prefix. %s in text stands for the
// quoted word in the reply.
var replies = []struct {
	prefix string
	cause  Cause
	text   string
	fix    string
}{
	{"WRONGPASS", CausePassword, "it does not accept this user and password", "check the user name and the password file"},
	{"NOAUTH", CausePassword, "it was sent no password", passwordFile},
	{"ERR Protocol error: unauthenticated", CausePassword, "it was sent no password", passwordFile},
	{"ERR AUTH", CausePassword, "it was sent a password and has none", "this Redis has no password set: remove it from the settings"},
	{"ERR Client sent AUTH", CausePassword, "it was sent a password and has none", "this Redis has no password set: remove it from the settings"},
	{"ERR invalid password", CausePassword, "it does not accept this password", "check the password file"},
	{"NOPERM", CausePermission, "its user may not do this", rightsFix}, // see rightOf
	{"DENIED", CausePassword, "it is in protected mode and serves its own host only", "set a password there (requirepass), or protected-mode no in a network that you trust"},
	{"READONLY", CauseReadOnly, "it is a replica and takes no writes", primaryFix},
	{"MISCONF", CauseReadOnly, "it takes no writes, for it cannot save them", "this Redis cannot save to its disk: see its log"},
	{"NOREPLICAS", CauseReadOnly, "it takes no writes with so few replicas", "this Redis has too few replicas to accept writes"},
	{"MASTERDOWN", CauseReadOnly, "it is a replica that has lost its primary", primaryFix},
	{"LOADING", CauseLoading, "it is reading its data", "wait until this Redis has read its data"},
	{"OOM", CauseMemory, "its memory is full", "raise maxmemory, or free memory"},
	{"WRONGTYPE", CauseWrongType, "another program's value is where a lock belongs", "change the prefix, or delete the key"}, // see explainAt
	{"ERR max number of clients", CauseClients, "it has as many clients as it takes", "raise maxclients there, or close connections that nobody needs"},
	{"ERR DB index is out of range", CauseDatabase, "it has no database of this number", "change the number at the end of the redis url: `CONFIG GET databases` says how many there are"},
	{"ERR invalid DB index", CauseDatabase, "it has no database of this number", "change the number at the end of the redis url"},
	{"ERR SELECT is not allowed in cluster mode", CauseDatabase, "it is a Cluster, which has no databases", "write redis+cluster:// in the redis url, and no number at its end"},
	{"ERR unknown command", CauseCommand, "it does not know the command %s", proxyFix},
	{"ERR Unknown Redis command called from", CauseCommand, "it does not know a command that the lock needs", "use Redis 6 or later, or Valkey"},
	{"MOVED", CauseOther, "it is one node of a Cluster", "write redis+cluster:// in the redis url"},
	{"TRYAGAIN", CauseOther, "the Cluster is moving the lock to another node", "wait until its slot has moved; held locks stay"},
	{"CLUSTERDOWN", CauseOther, "the Cluster does not serve all its slots", "see CLUSTER INFO there"},
	{"ERR No such master", CauseOther, "the Sentinel knows no primary of this name", "check the name in the redis url"},
	{"BUSY", CauseOther, "it is busy with another program's script", "wait, or send it SCRIPT KILL"},
}

// refused explains the error reply said, which err contains.
func refused(err error, said string) (cause Cause, fix string, sentence error) {
	text := strings.TrimPrefix(bare(said), "-")
	for _, m := range replies {
		if !strings.HasPrefix(text, m.prefix) && !strings.Contains(text, ": "+m.prefix) && !strings.Contains(text, ": -"+m.prefix) {
			continue
		}
		words := m.text
		if strings.Contains(words, "%s") {
			words = fmt.Sprintf(words, quoted(text))
		}
		if m.prefix == "NOPERM" {
			words = rightOf(text)
		}
		return m.cause, m.fix, &refusal{words, err}
	}
	if strings.Contains(text, "ACL failure in script") || strings.Contains(text, "The user executing the script can't") {
		return CausePermission, rightsFix, &refusal{rightOf(text), err}
	}
	return CauseOther, "", &refusal{text, err}
}

var (
	// Redis before 7 writes the place in a script before the error, later versions after
	// it.
	scriptBefore = regexp.MustCompile(`^(?:ERR )?(?:Error running script \(call to \w+\): )?(?:@?user_script:\s?\d+: )+`)
	scriptAfter  = regexp.MustCompile(` script: \w+, on @user_script:\d+\.?$`)
	inQuotes     = regexp.MustCompile("['`]([A-Za-z0-9|_.-]+)['`]")
)

// bare returns an error reply without the place in a script.
func bare(said string) string {
	return scriptAfter.ReplaceAllString(scriptBefore.ReplaceAllString(said, ""), "")
}

// quoted returns the command that text has in quotes.
func quoted(text string) string {
	if m := inQuotes.FindStringSubmatch(text); m != nil {
		return strings.ToUpper(m[1])
	}
	return "that was sent"
}

// rightOf returns a sentence about the right that the user lacks.
func rightOf(text string) string {
	low := strings.ToLower(text)
	switch command := inQuotes.FindStringSubmatch(text); {
	case strings.Contains(low, "channel"):
		return "its user may not use the channels of the lock (&PREFIX*)"
	case strings.Contains(low, "key"):
		return "its user may not use the keys of the lock (~PREFIX*)"
	case command != nil && strings.Contains(low, "command"):
		return "its user may not run " + strings.ToUpper(command[1]) + " (+" + strings.ToLower(command[1]) + ")"
	}
	return "its user lacks a right"
}

// explainAt is explain for the error of a call about the lock at key.
func (c *Client) explainAt(key string, err error) error {
	err = explain(c.addr, err)
	var u *UnavailableError
	if errors.As(err, &u) && u.Cause == CauseWrongType {
		u.Fix = foreignFix(key)
	}
	return err
}

func foreignFix(key string) string { return "change the prefix, or delete the key " + key }

// foreign returns the error for a key whose value is not that of a lock.
func (c *Client) foreign(key string) error {
	return &UnavailableError{Addr: c.addr, Cause: CauseWrongType, Err: errForeign, Fix: foreignFix(key)}
}

var errForeign = errors.New("another program's value is where a lock belongs")

// isForeign reports whether answer.holder is not the value of a lock.
func isForeign(holder string) bool {
	if holder == "" {
		return false
	}
	_, ok := decodeValue(holder)
	return !ok
}

// A connRefusal is the error reply with which Redis rejects a connection, before any
// command.
type connRefusal struct{ said string }

func (e *connRefusal) Error() string { return e.said }

// A greetedConn is a connection that detects whether Redis rejects it, as with too many
// clients. Otherwise that reply would be taken for the reply to go-redis's first command,
// whose error is ignored, and the connection would seem to break.
//
// It is closed when one of the contexts that it was made for ends.
type greetedConn struct {
	net.Conn
	checked atomic.Bool
	stops   []func() bool
}

func (d *greetedConn) dialled() net.Conn { return d.Conn }

// Close closes the connection.
func (d *greetedConn) Close() error {
	for _, stop := range d.stops {
		stop()
	}
	return d.Conn.Close()
}

// syscallConn is a greetedConn whose connection has a file descriptor, which go-redis
// checks.
type syscallConn struct {
	*greetedConn
	syscall.Conn
}

func newGreetedConn(c net.Conn, lives ...context.Context) net.Conn {
	d := &greetedConn{Conn: c}
	for _, life := range lives {
		d.stops = append(d.stops, context.AfterFunc(life, func() { c.Close() }))
	}
	if raw, ok := c.(syscall.Conn); ok {
		return syscallConn{d, raw}
	}
	return d
}

// Read returns a *connRefusal if the first reply rejects the connection.
func (d *greetedConn) Read(b []byte) (int, error) {
	n, err := d.Conn.Read(b)
	if n > 0 && !d.checked.Swap(true) {
		line, _, _ := bytes.Cut(b[:n], []byte("\r\n"))
		if bytes.HasPrefix(line, []byte("-ERR max number of clients")) || bytes.HasPrefix(line, []byte("-DENIED")) {
			return 0, &connRefusal{string(line[1:])}
		}
	}
	return n, err
}

// replyIn returns the error reply of Redis in err; ok is false if there is none.
func replyIn(err error) (said string, ok bool) {
	var r redis.Error
	var away *connRefusal
	switch {
	case errors.As(err, &away):
		return away.said, true
	case errors.As(err, &r):
		return r.Error(), true
	}
	return "", false
}
