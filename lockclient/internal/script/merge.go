package script

import "slices"

// A Merger turns several calls of one script into a single call, so that Redis starts a script, reads its clock and
// checks the term only once. It is an alias, so that a Call converts to the command of a package that knows no locks.
type Merger = interface {
	// Fits reports whether the calls with these Args may be merged.
	Fits(a, b []any) bool
	// Merge returns the Args and Source of a call whose reply lists the replies to calls. They must be for
	// different locks.
	Merge(calls [][]any) (args []any, source string)
}

// A mergedScript is a Merger for a script that follows merged.lua.
type mergedScript struct{ program }

var (
	acquireTermMany    = &mergedScript{load("acquiretermmany.lua")}
	acquireTrustedMany = &mergedScript{load("acquiretrustedmany.lua")}
	releaseMany        = &mergedScript{load("releasemany.lua")}
)

// splitCall returns the keys and the arguments in the Args of a Call. The first argument is the request's ID.
func splitCall(call []any) (keys, args []any) {
	count := call[2].(int)
	return call[3 : 3+count], call[3+count:]
}

func (m *mergedScript) Fits(a, b []any) bool {
	_, argsOfA := splitCall(a)
	_, argsOfB := splitCall(b)
	return slices.Equal(argsOfA[1:], argsOfB[1:])
}

func (m *mergedScript) Merge(calls [][]any) ([]any, string) {
	source, hash := m.program()
	firstKeys, firstArgs := splitCall(calls[0])
	keyCount := len(calls) * len(firstKeys)
	all := make([]any, 0, 3+keyCount+len(firstArgs)+len(calls))
	all = append(all, "evalsha", hash, keyCount)
	for _, call := range calls {
		keys, _ := splitCall(call)
		all = append(all, keys...)
	}
	all = append(all, firstArgs...)
	for _, call := range calls {
		_, args := splitCall(call)
		all = append(all, args[0])
	}
	return all, source
}

// mergeable returns c with m as its Merger, provided that r obeys a term. Only then are the keys of all locks known
// to be on one server, because a Cluster or a proxy that shards them cannot have a term.
func (r *Request) mergeable(c Call, m *mergedScript) Call {
	if r.Servers > 0 {
		c.Merger = m
	}
	return c
}
