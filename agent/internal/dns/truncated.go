package dns

import (
	"slices"
	"sync"

	"github.com/miekg/dns"
)

// maxTruncatedAnswers bounds the memory of a truncatedAnswers, to about 4 MB.
const maxTruncatedAnswers = 512

// truncatedAnswers remembers the answers that did not fit into a UDP packet. To choose their
// records, those of all instances must be built and ranked. But the choice is the same each time for
// a client, until the instances change. It is safe for concurrent use.
type truncatedAnswers struct {
	mu      sync.Mutex
	version uint64                 // of the Source
	answers map[answerKey][]dns.RR // the records are never changed
}

// An answerKey has all that a truncated answer depends on, beside the Source.
type answerKey struct {
	question dns.Question
	client   string
	size     int
	edns     bool // the OPT record takes room
}

// get returns the records that were stored for key at this version of the Source, or nil.
func (t *truncatedAnswers) get(key answerKey, version uint64) []dns.RR {
	t.mu.Lock()
	defer t.mu.Unlock()
	if version == t.version {
		return t.answers[key]
	}
	return nil
}

// put stores records that were built from this version of the Source, or from a later one.
func (t *truncatedAnswers) put(key answerKey, version uint64, records []dns.RR) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.answers == nil || version != t.version || len(t.answers) >= maxTruncatedAnswers {
		t.answers = map[answerKey][]dns.RR{}
		t.version = version
	}
	t.answers[key] = slices.Clone(records) // the copy frees the records that were cut
}
