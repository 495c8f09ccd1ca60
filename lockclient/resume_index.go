package lockclient

import (
	"context"
	"sync"
	"time"

	"github.com/peerhq/peer/lockclient/internal/script"
)

// indexLifetime is how long the holders of a lock are remembered for Resume. It only bounds the
// memory: Redis checks each hold that is resumed.
const indexLifetime = 15 * time.Second

// A resumeIndex finds holds by the hash of their secret. Redis can only list all holders of a shared
// lock, so a restarted process that resumes thousands of them reads that list once.
type resumeIndex struct {
	locks sync.Map // of *holderList, by the lock's key
}

type holderList struct {
	busy  chan struct{}  // capacity 1; full while a call uses holds
	holds map[string]any // see script.SplitHolders
}

// take returns a reply with the hold that r may resume, or ErrNotHeld. It may have changed since it was
// read, so the next call for it reads again.
func (x *resumeIndex) take(ctx context.Context, s *store, r *request) (any, error) {
	list := x.listOf(r.Keys.Lock)
	select {
	case list.busy <- struct{}{}:
		defer func() { <-list.busy }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if _, known := list.holds[r.resumeTag]; !known {
		if err := list.read(ctx, s, &r.Keys); err != nil {
			return nil, err
		}
	}
	hold, found := list.holds[r.resumeTag]
	if !found {
		return hold, ErrNotHeld
	}
	delete(list.holds, r.resumeTag)
	return hold, nil
}

func (x *resumeIndex) listOf(key string) *holderList {
	list, known := x.locks.LoadOrStore(key, &holderList{busy: make(chan struct{}, 1)})
	if !known {
		time.AfterFunc(indexLifetime, func() { x.locks.Delete(key) })
	}
	return list.(*holderList)
}

func (l *holderList) read(ctx context.Context, s *store, keys *script.Keys) (err error) {
	reply := s.run(ctx, keys.Holders(), 0)
	if reply.Err != nil {
		return reply.Err
	}
	l.holds, err = script.SplitHolders(reply.Value)
	return err
}
