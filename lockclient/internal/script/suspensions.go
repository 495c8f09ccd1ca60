package script

import "strings"

var suspensions = load("suspensions.lua")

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
// name, or all records if name is empty. The reply has the time, and then the texts.
//
// The keys are PREFIXsuspensions:{v1}:records and :names. No script of a lock uses them, so they may be in any
// hash slot. Like the history, they tell nothing about whether Redis can grant locks.
func Suspensions(prefix, name string, records []SuspensionRecord) Call {
	base := prefix + suspensionsInfix + "{v1}:"
	args := []any{name}
	for _, r := range records {
		args = append(args, r.Name, r.Stamp, r.DropAt, r.Text)
	}
	c := suspensions.call(&Keys{Lock: base + "records"}, []any{base + "records", base + "names"}, args...)
	c.ReadOnly = true
	return c
}
