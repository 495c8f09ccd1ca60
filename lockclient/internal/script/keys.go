package script

import (
	"fmt"
	"strconv"
	"strings"
)

// Keys are the Redis keys of one lock, PREFIX{NAME} and its companions, all in one hash slot.
type Keys struct {
	Lock   string
	prefix string
	all    [5]any // the keys as scripts get them: lock, fence, queue, waiters, shared holds
}

// KeysOf returns the keys of the lock name.
func KeysOf(prefix, name string) Keys {
	tag := escapeName(name)
	// The keys are substrings of one string, which takes only one allocation.
	all := prefix + "{" + tag + "}:f" + prefix + "{" + tag + "}:q" + prefix + "{" + tag + "}:w" + prefix + "{" + tag + "}:h"
	n := len(all) / 4
	base := all[:n-len(":f")]
	return Keys{base, prefix, [5]any{base, all[:n], all[n : 2*n], all[2*n : 3*n], all[3*n:]}}
}

// ScanPattern returns the pattern for SCAN that matches the keys of all locks.
func ScanPattern(prefix string) string {
	return strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`, `]`, `\]`).Replace(prefix) + "{*"
}

// IsFenceKey reports whether key is the key of a lock's fencing token counter. That key outlasts
// a short hold.
func IsFenceKey(key string) bool { return strings.HasSuffix(key, "}:f") }

// escapeName escapes braces, which would end the hash tag of the key.
func escapeName(name string) string {
	if !strings.ContainsAny(name, "%{}") {
		return name
	}
	return strings.NewReplacer("%", "%25", "{", "%7B", "}", "%7D").Replace(name)
}

// NameOf returns the name of the lock to which key belongs; ok is false if it belongs to
// none.
func NameOf(prefix, key string) (name string, ok bool) {
	rest, ok := strings.CutPrefix(key, prefix+"{")
	if !ok {
		return "", false
	}
	escaped, _, ok := strings.Cut(rest, "}")
	if !ok {
		return "", false
	}
	return unescape(escaped)
}

// EscapeNode escapes the characters in a node's name that separate the parts of IDs,
// records and messages.
func EscapeNode(node string) string {
	var b strings.Builder
	for i := range len(node) {
		c := node[i]
		lower := c >= 'a' && c <= 'z'
		upper := c >= 'A' && c <= 'Z'
		digit := c >= '0' && c <= '9'
		if lower || upper || digit || c == '.' || c == '-' || c == '_' {
			b.WriteByte(c)
		} else {
			fmt.Fprintf(&b, "%%%02X", c)
		}
	}
	return b.String()
}

// unescape undoes escapeName and EscapeNode.
func unescape(s string) (string, bool) {
	if !strings.Contains(s, "%") {
		return s, true
	}
	var b strings.Builder
	for i := 0; i < len(s); i++ {
		if s[i] != '%' {
			b.WriteByte(s[i])
			continue
		}
		if i+2 >= len(s) {
			return "", false
		}
		c, err := strconv.ParseUint(s[i+1:i+3], 16, 8)
		if err != nil {
			return "", false
		}
		b.WriteByte(byte(c))
		i += 2
	}
	return b.String(), true
}
