package script

import "strings"

var (
	suspensions = load("suspensions.lua")
	skip        = load("skip.lua")
)

const suspensionsInfix = "suspensions:"

// IsSuspensionKey reports whether key belongs to the suspensions, of any version.
func IsSuspensionKey(prefix, key string) bool {
	return strings.HasPrefix(key, prefix+suspensionsInfix+"{")
}

// A SuspensionRecord is what the script needs to store a suspension.
type SuspensionRecord struct {
	Name   string
	Stamp  int64
	DropAt int64 // Unix milliseconds
	Text   string
}

// Suspensions returns the call that stores the records unless Redis has newer ones, and then reads the record of
// name, or all records if name is empty. The reply has the time, and then each text with the time of its last
// skip.
func Suspensions(prefix, name string, records []SuspensionRecord) Call {
	args := []any{name}
	for _, r := range records {
		args = append(args, r.Name, r.Stamp, r.DropAt, r.Text)
	}
	return suspensionCall(suspensions, prefix, args...)
}

// Skip returns the call that notes that the suspension of name has just made a start skip.
func Skip(prefix, name string) Call { return suspensionCall(skip, prefix, name) }

// suspensionCall returns a call with the keys PREFIXsuspensions:{v1}:records, :names and :skips. No script of a lock uses
// them, so they may be in any hash slot. Like the history, they tell nothing about whether Redis can grant locks.
func suspensionCall(p program, prefix string, args ...any) Call {
	base := prefix + suspensionsInfix + "{v1}:"
	c := p.call(&Keys{Lock: base + "records"}, []any{base + "records", base + "names", base + "skips"}, args...)
	c.ReadOnly = true
	return c
}
