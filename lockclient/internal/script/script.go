// Package script is the protocol of locks in Redis: their keys, the Lua scripts, and their calls
// and replies as Go values. It sends nothing. The comment at the top of each script describes its
// arguments and its reply.
//
// All keys of a lock are in one hash slot:
//
//	PREFIX{NAME}     id|fence|since|meta of the holder; expires by itself
//	PREFIX{NAME}:f   the last fence; it expires about 25 hours after the last hold
//	PREFIX{NAME}:q   the queue: IDs by place
//	PREFIX{NAME}:w   the waiters: until when they are valid, and how to send them messages
//	PREFIX{NAME}:h   the shared holds, sorted by their expiry
//	PREFIX{NAME}:j   the record of a job: the fence that wrote it, and an api.JobRecord as JSON
//
// README.md describes the keys of the term, which keep locks exclusive when Redis fails.
//
// An ID identifies one attempt of one client, so a script may be sent again: a lost answer, a
// broken connection or a flushed script cache leaves nothing behind and acquires nothing twice.
// Only Redis reads a wall clock, its own; the clocks of hosts may be wrong by hours. The ID of a
// resumable hold ends in a hash of its secret, by which another client finds it.
package script

import (
	"bytes"
	"crypto/sha1" // EVALSHA identifies scripts by it
	"embed"
	"encoding/hex"
	"sync"
)

//go:embed *.lua
var files embed.FS

var (
	acquire        = load("acquire.lua")
	quiet          = load("quiet.lua")
	acquireTerm    = load("acquireterm.lua")
	acquireTrusted = load("acquiretrusted.lua")
	term           = load("term.lua")
	exportTerm     = load("exportterm.lua")
	importTerm     = load("importterm.lua")
	release        = load("release.lua")
	leave          = load("leave.lua")
	renew          = loadExtension("renew.lua")
	renewShared    = loadExtension("renewshared.lua")
	resume         = loadExtension("resume.lua")
	resumeShared   = loadExtension("resumeshared.lua")
	keep           = loadExtension("keep.lua")
	beat           = load("beat.lua")
	inspect        = load("inspect.lua")
	force          = load("force.lua")
	rights         = load("rights.lua")
)

// A program returns a script with its includes, and without comments: the server stores the text. hash is
// a string. Both are built at the first use, because most processes run few scripts or none.
type program func() (source string, hash any)

// An extension is a script that extends a hold, without and with guard.lua before it.
type extension struct{ plain, guarded program }

func loadExtension(file string) extension { return extension{load(file), load("guard.lua", file)} }

// load returns the script that consists of files.
func load(files ...string) program {
	return sync.OnceValues(func() (string, any) {
		var source []byte
		for _, file := range files {
			source = appendExpanded(source, file)
		}
		sum := sha1.Sum(source)
		return string(source), hex.EncodeToString(sum[:])
	})
}

// appendExpanded appends the text of file with each "--#include FILE" line replaced by that file, and
// without blank lines and comment lines.
func appendExpanded(source []byte, file string) []byte {
	text, err := files.ReadFile(file)
	if err != nil {
		panic(err) // the files are embedded, so this is a programming error
	}
	for line := range bytes.Lines(text) {
		trimmed := bytes.TrimSpace(line)
		if include, ok := bytes.CutPrefix(trimmed, []byte("--#include ")); ok {
			source = appendExpanded(source, string(include))
		} else if len(trimmed) > 0 && !bytes.HasPrefix(trimmed, []byte("--")) {
			source = append(source, line...)
		}
	}
	return source
}
