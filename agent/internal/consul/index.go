package consul

import (
	"container/list"
	"crypto/sha256"
	"sync"
)

// maxIndexEntries limits how many responses an indexer remembers. After an eviction the response's
// index restarts from the current index of the Source, which unrelated changes may have increased.
// Clients that wait for that response then get one spurious wake-up.
const maxIndexEntries = 4096

// An indexer computes X-Consul-Index, the version number on which blocking queries wait. It gives
// each distinct request an index that stays the same until the response or its inputs, the
// unfiltered data that it was selected from, change.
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

// indexFor returns the index for the response body to the request identified by key. sourceIndex is
// the index that the Source had when body was read. It returns false if a newer response is known
// already; the caller must then read again.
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
