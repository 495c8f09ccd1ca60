// Package naming names an option in a message as its reader sets it: by the field of a Config in a
// Go program, and by the flag or setting in the peer command.
//
// The choice holds for the whole process, because it depends only on which program runs. Messages
// are therefore right from the start, whether they end in an error, a log or an HTTP response. Do
// not build one while a package is initialized: the command has not called UseFlags by then.
package naming

import (
	"log/slog"
	"sync/atomic"
)

var usesFlags atomic.Bool

// UseFlags makes all later messages name flags and settings. Only the peer command calls it.
func UseFlags() { usesFlags.Store(true) }

// UsesFlags reports whether UseFlags was called.
func UsesFlags() bool { return usesFlags.Load() }

// Choose returns field in a Go program, and flag in the peer command.
func Choose(field, flag string) string {
	if UsesFlags() {
		return flag
	}
	return field
}

// Advertise names the advertised gossip address.
func Advertise() string { return Choose("Config.Advertise", "--advertise") }

// Bind names the address of the gossip port.
func Bind() string { return Choose("Config.Bind", "--bind") }

// KeyFile names the file with the gossip keys.
func KeyFile() string { return Choose("Config.KeyFile (agent: EncryptFile)", "--encrypt-file") }

// Seeds names the addresses to join.
func Seeds() string { return Choose("Config.Seeds (agent: Join)", "--join") }

// Socket names the agent's unix socket.
func Socket() string { return Choose("Config.HTTP.Socket", "--socket") }

// A Logger is an hclog.Logger or a *slog.Logger.
type Logger interface {
	Warn(msg string, args ...any)
}

// WarnIgnored logs that option has no effect under a condition, such as "without Config.URL". If
// logger is nil, a Go program gets the line in its default log. The peer command does not, because
// a line on stderr makes cron send mail.
func WarnIgnored(logger Logger, option, condition string) {
	msg := option + " has no effect " + condition
	switch {
	case logger != nil:
		logger.Warn(msg)
	case !UsesFlags():
		slog.Warn("peer: " + msg)
	}
}
