package lockclient

import (
	"sync"
	"time"
)

// pageCacheAge is how long a scan serves the pages that follow its first.
const pageCacheAge = 10 * time.Second

// A pageCache keeps the names that the last page has left over, so that the next page needs no scan.
// The zero value is empty.
type pageCache struct {
	mu     sync.Mutex
	after  string
	names  []string
	expiry *time.Timer
}

// put keeps names for the page that begins after the name after.
func (p *pageCache) put(after string, names []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.expiry != nil {
		p.expiry.Stop()
	}
	p.after = after
	p.names = names
	p.expiry = time.AfterFunc(pageCacheAge, func() { p.take(after) })
}

// take removes and returns the names that put has kept for after, or nil.
func (p *pageCache) take(after string) []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if after != p.after {
		return nil
	}
	names := p.names
	p.names = nil
	return names
}
