// Package environ reads environment variables, and removes secrets from the environment of COMMAND,
// the user's program that `peer lock`, `peer elect` or `peer watch` runs as a child process.
package environ

import (
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/peerhq/peer/lockclient"
)

// List is an environment, as os.Environ returns it.
type List []string

// Get returns the value of an environment variable, or "" if it is unset. The last entry wins.
func (l List) Get(key string) string {
	value, _ := l.Lookup(key)
	return value
}

// Lookup is like Get, and also reports whether the variable is set.
func (l List) Lookup(key string) (value string, isSet bool) {
	for _, kv := range slices.Backward(l) {
		if k, v, ok := strings.Cut(kv, "="); ok && k == key {
			return v, true
		}
	}
	return "", false
}

// Compact returns l with only the last entry of each variable. Most programs would read the first.
func (l List) Compact() (out List) {
	seen := map[string]bool{}
	for _, kv := range slices.Backward(l) {
		if key, _, _ := strings.Cut(kv, "="); !seen[key] {
			seen[key] = true
			out = append(out, kv)
		}
	}
	slices.Reverse(out)
	return out
}

// PasswordRemovedVar is set in a COMMAND's environment if the password was removed from PEER_REDIS_URL. A nested
// `peer lock` then takes its lock through the agent.
const PasswordRemovedVar = "PEER_REDIS_URL_CUT"

// ForChild returns the environment for a child COMMAND, without secrets:
//   - PEER_REDIS_URL stays, without its password, so that a nested `peer lock` uses the same Redis.
//   - The lock in PEER_LOCK_NAME and PEER_LOCK_FENCE moves to enclosingLocksVar.
//   - A WATCHDOG_PID that names this process is removed, because it would keep COMMAND from
//     notifying systemd's watchdog.
func (l List) ForChild() []string {
	var out []string
	for _, kv := range l {
		k, v, _ := strings.Cut(kv, "=")
		if k == "WATCHDOG_PID" && v == strconv.Itoa(os.Getpid()) {
			continue
		}
		if k == "PEER_REDIS_URL" {
			v, cut := lockclient.RedactURL(v)
			kv = k + "=" + v
			if cut {
				out = append(out, PasswordRemovedVar+"=1")
			}
		}
		if !isSecret(k) && k != "PEER_LOCK_NAME" && k != "PEER_LOCK_FENCE" && k != enclosingLocksVar {
			out = append(out, kv)
		}
	}
	if locks := l.enclosing(); len(locks) > 0 {
		out = append(out, enclosingLocksVar+"="+strings.Join(locks, " "))
	}
	return out
}

// isSecret reports whether a variable of peer may contain a password, a token or a key.
// The path of a file is not secret.
func isSecret(k string) bool {
	if !strings.HasPrefix(k, "PEER_") || strings.HasSuffix(k, "_FILE") {
		return false
	}
	for _, word := range []string{"PASSWORD", "TOKEN", "SECRET", "KEY"} {
		if strings.Contains(k, word) {
			return true
		}
	}
	return false
}
