package consul

import (
	"container/list"
	"crypto/sha256"
	"sync"
)

// maxIndexEntries limits how many responses an indexer remembers. A response that was evicted
// gets the source's index, which may have increased for another reason: clients that wait for
// that response are then woken once without a change.
const maxIndexEntries = 4096

// An indexer computes X-Consul-Index. It gives each distinct request an index that stays the
// same until the response or its inputs (see result.inputs) change.
type indexer struct {
	mu      sync.Mutex
	entries map[string]*list.Element // elements of lru, by request key
	lru     list.List                // holds *indexEntry values, the most recently used first
}

// An indexEntry is the last response that an indexer has seen for one request key.
type indexEntry struct {
	key         string
	hashes      [2][sha256.Size]byte // hashes of the response body and of its inputs
	index       uint64
	sourceIndex uint64 // the source's index when the response was last seen
}

// indexFor returns the index for body, the response to the request key that was read when the
// source's index was sourceIndex. It returns false if a newer response is known already; the
// caller must then read again.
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
