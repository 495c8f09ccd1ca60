package rules

import (
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
)

// A lockID is a shard, or None for the lock of a leader.
type lockID int

// A lease is a queue position, a held lock or a published entry. It expires unless its process
// renews it.
type lease struct {
	process *process
	shard   int
	fence   uint64 // 0 in a queue
	text    string // the text of a post; empty for a lock
	ttl     time.Duration
	lost    bool // the process has stopped renewing the lease
}

type lock struct {
	holder *lease
	queue  []*lease
}

type fakeRedis struct {
	*world
	locks    map[lockID]*lock
	roster   []*lease
	requests []*lease
	fence    uint64
}

// nextFence returns a fencing token based on the time in microseconds, like the real ones.
func (r *fakeRedis) nextFence() uint64 {
	r.fence = max(r.fence+1, uint64(r.now.UnixMicro()))
	return r.fence
}

func (r *fakeRedis) lockOf(p *process, shard int) *lock {
	id := lockID(shard)
	if p.shardCount == 0 {
		id = None
	}
	if r.locks[id] == nil {
		r.locks[id] = new(lock)
	}
	return r.locks[id]
}

func (r *fakeRedis) enqueue(l *lease) {
	k := r.lockOf(l.process, l.shard)
	k.queue = append(k.queue, l)
	r.grant(k)
}

// grant gives a free lock to the first waiter. A dead waiter blocks the queue until its lease
// expires.
func (r *fakeRedis) grant(k *lock) {
	if k.holder != nil || len(k.queue) == 0 {
		return
	}
	first := k.queue[0]
	if first.lost || !first.process.reachesRedis() {
		return
	}
	k.queue = k.queue[1:]
	k.holder = first
	first.fence = r.nextFence()
	first.process.granted(first)
}

// remove releases a lease, or lets it expire.
func (r *fakeRedis) remove(l *lease) {
	is := func(other *lease) bool { return other == l }
	if l.text != "" {
		r.roster = slices.DeleteFunc(r.roster, is)
		r.requests = slices.DeleteFunc(r.requests, is)
		return
	}
	k := r.lockOf(l.process, l.shard)
	k.queue = slices.DeleteFunc(k.queue, is)
	if k.holder == l {
		k.holder = nil
	}
	r.grant(k)
}

// release removes a lease if its process reaches Redis. Otherwise the lease expires.
func (r *fakeRedis) release(l *lease) {
	if l == nil {
		return
	}
	l.lost = true
	if l.process.reachesRedis() {
		r.remove(l)
	}
}

// stopRenewing lets the leases of a process expire, unless it reaches Redis again in time. Each was
// last renewed up to a third of its ttl ago.
func (r *fakeRedis) stopRenewing(p *process) {
	p.outages++
	outage := p.outages
	for _, l := range p.leases() {
		left := r.randomDuration(l.ttl*2/3, l.ttl)
		r.after(left-lossMargin, func() {
			if !l.lost && p.outages == outage && !p.reachesRedis() {
				l.lost = true
				p.leaseLost(l)
			}
		})
		r.after(left, func() {
			if l.lost {
				r.remove(l)
			}
		})
	}
}

// lossMargin is how long before its expiry a lease counts as lost. The worker ends within it.
const lossMargin = time.Second

// rosterConflict returns a candidate on the roster whose number of shards is not count, or nil.
func (r *fakeRedis) rosterConflict(count int) *process {
	for _, l := range r.roster {
		if l.process.shardCount != count {
			return l.process
		}
	}
	return nil
}

func (r *fakeRedis) inspect(k *lock) api.Lock {
	var info api.Lock
	if k.holder != nil {
		info = inspectPosts([]*lease{k.holder})
	}
	for i, l := range k.queue {
		info.Waiters = append(info.Waiters, api.LockWaiter{Node: l.process.host.name, PID: l.process.pid, Position: i + 1})
	}
	return info
}

func inspectPosts(posts []*lease) api.Lock {
	var info api.Lock
	for _, l := range posts {
		holder := api.LockHolder{Node: l.process.host.name, PID: l.process.pid, Command: l.text}
		info.Holders = append(info.Holders, api.LockHold{LockHolder: holder, Fence: l.fence})
	}
	if len(posts) > 0 {
		info.Holder = &info.Holders[0].LockHolder
	}
	return info
}
