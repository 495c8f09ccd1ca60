package consul

import (
	"container/list"
	"crypto/sha256"
	"sync"
)

// maxIndexEntries bounds how many answers an indexer remembers. An answer that it has forgotten
// gets the source's index, which may have risen for another reason: clients that wait
// for that answer are then woken once without a change.
const maxIndexEntries = 4096

// An indexer gives each answer an index that stays the same until the answer or its basis
// changes.
type indexer struct {
	mu      sync.Mutex
	entries map[string]*list.Element // of *indexed
	lru     list.List                // of *indexed, the most recently used first
}

type indexEntry struct {
	key         string
	hashes      [2][sha256.Size]byte // of the answer and its basis
	index       uint64
	sourceIndex uint64 // index of the source when the answer was last seen
}

// indexFor returns the index of answer, the answer to the request key that was read at the
// source's index source. It returns false if a newer answer is known already: the caller
// must read again.
func (ix *indexer) indexFor(key string, body, inputs []byte, sourceIndex uint64) (uint64, bool) {
	hashes := [2][sha256.Size]byte{sha256.Sum256(body), sha256.Sum256(inputs)}
	ix.mu.Lock()
	defer ix.mu.Unlock()
	if ix.entries == nil {
		ix.entries = map[string]*list.Element{}
	}
	elem := ix.entries[key]
	if elem == nil {
		ix.entries[key] = ix.lru.PushFront(&indexEntry{key, hashes, sourceIndex, sourceIndex})
		if ix.lru.Len() > maxIndexEntries {
			last := ix.lru.Back()
			delete(ix.entries, last.Value.(*indexEntry).key)
			ix.lru.Remove(last)
		}
		return sourceIndex, true
	}
	ix.lru.MoveToFront(elem)
	entry := elem.Value.(*indexEntry)
	if sourceIndex < entry.sourceIndex {
		return 0, false
	}
	entry.sourceIndex = sourceIndex
	if entry.hashes != hashes {
		entry.hashes = hashes
		entry.index = max(sourceIndex, entry.index+1)
	}
	return entry.index, true
}
