package script

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/peerhq/peer/internal/base/private"
)

var crontabs = load("crontabs.lua")

const crontabsInfix = "crontabs:"

// IsCrontabKey reports whether key belongs to the declarations of `peer cron`, of any version.
func IsCrontabKey(prefix, key string) bool { return strings.HasPrefix(key, prefix+crontabsInfix+"{") }

// Crontabs makes the calls for the declarations of `peer cron` below a key prefix. The keys are PREFIXcrontabs:{v1}:texts,
// :spans, :hosts and :forgotten. Like the history, they tell nothing about whether Redis can grant locks.
type Crontabs struct{ Prefix string }

func (cr Crontabs) call(args ...any) Call {
	base := cr.Prefix + crontabsInfix + "{v1}:"
	c := crontabs.call(&Keys{Lock: base + "texts"}, []any{base + "texts", base + "spans", base + "hosts", base + "forgotten"}, args...)
	c.ReadOnly = true
	return c
}

// Declare returns the call that makes text the declaration of the file of node. digest and file have no spaces.
func (cr Crontabs) Declare(node, file, digest, text string) Call {
	return cr.call("declare", digest, file+" "+node, text, private.CrontabGap.Milliseconds())
}

// Forget returns the call that notes that the job name was forgotten.
func (cr Crontabs) Forget(name string) Call { return cr.call("forget", name) }

// Texts returns the call that reads the texts with these digests.
func (cr Crontabs) Texts(digests []string) Call {
	args := []any{"texts"}
	for _, digest := range digests {
		args = append(args, digest)
	}
	return cr.call(args...)
}

// Index returns the call that reads everything but the texts. See DecodeCrontabIndex.
func (cr Crontabs) Index() Call { return cr.call("index") }

// DecodeCrontabIndex parses the reply to Index.
func DecodeCrontabIndex(reply []string) (private.CrontabIndex, error) {
	if len(reply) == 0 {
		return private.CrontabIndex{}, unexpectedReply("crontabs.lua", reply)
	}
	index := private.CrontabIndex{Now: DecodeTime(reply[0]), Forgotten: map[string]time.Time{}}
	rest := reply[1:]
	for _, add := range []func(member string, score time.Time){
		func(span string, last time.Time) {
			digest, times, _ := strings.Cut(span, " ")
			first, _, _ := strings.Cut(times, " ")
			index.Spans = append(index.Spans, private.CrontabSpan{Digest: digest, First: DecodeTime(first), Last: last})
		},
		func(host string, last time.Time) {
			digest, file, _ := strings.Cut(host, " ")
			_, node, _ := strings.Cut(file, " ")
			index.Hosts = append(index.Hosts, private.CrontabHost{Node: node, Digest: digest, Last: last})
		},
		func(name string, at time.Time) { index.Forgotten[name] = at },
	} {
		var set []string
		var ok bool
		if set, rest, ok = cutPairs(rest); !ok {
			return index, unexpectedReply("crontabs.lua", reply)
		}
		for pair := range slices.Chunk(set, 2) {
			add(pair[0], DecodeTime(pair[1]))
		}
	}
	return index, nil
}

// cutPairs splits off a list of pairs that begins with its number of fields.
func cutPairs(fields []string) (pairs, rest []string, ok bool) {
	if len(fields) == 0 {
		return nil, nil, false
	}
	n, err := strconv.Atoi(fields[0])
	if err != nil || n < 0 || n%2 != 0 || n >= len(fields) {
		return nil, nil, false
	}
	return fields[1 : 1+n], fields[1+n:], true
}
