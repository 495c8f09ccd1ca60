package consul

import (
	"container/list"
	"crypto/sha256"
	"sync"
)

// maxKnown bounds how many answers an indexer remembers. An answer that it has forgotten
// gets the source's index, which may have risen for another reason: clients that wait
// for that answer are then woken once without a change.
const maxKnown = 4096

// An indexer gives each answer an index that stays the same until the answer or its basis
// changes.
type indexer struct {
	mu    sync.Mutex
	known map[string]*list.Element // of *indexed
	used  list.List                // of *indexed, the most recently used first
}

type indexed struct {
	key    string
	sum    [2][sha256.Size]byte // of the answer and its basis
	index  uint64
	source uint64 // index of the source when the answer was last seen
}

// of returns the index of answer, the answer to the request key that was read at the
// source's index source. It returns false if a newer answer is known already: the caller
// must read again.
func (x *indexer) of(key string, answer, basis []byte, source uint64) (uint64, bool) {
	sum := [2][sha256.Size]byte{sha256.Sum256(answer), sha256.Sum256(basis)}
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.known == nil {
		x.known = map[string]*list.Element{}
	}
	e := x.known[key]
	if e == nil {
		x.known[key] = x.used.PushFront(&indexed{key, sum, source, source})
		if x.used.Len() > maxKnown {
			last := x.used.Back()
			delete(x.known, last.Value.(*indexed).key)
			x.used.Remove(last)
		}
		return source, true
	}
	x.used.MoveToFront(e)
	k := e.Value.(*indexed)
	if source < k.source {
		return 0, false
	}
	k.source = source
	if k.sum != sum {
		k.sum = sum
		k.index = max(source, k.index+1)
	}
	return k.index, true
}
