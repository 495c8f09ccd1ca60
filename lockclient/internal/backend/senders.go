package backend

import (
	"runtime"
	"sync/atomic"
)

// senders are the goroutines that run batches. Up to maxOverlapping of them stay, because a new goroutine
// must grow its stack for go-redis, which would take a sixth of a call's CPU time.
type senders struct {
	idle  chan *batch // unbuffered
	count atomic.Int32
}

// startBatch runs bt, if it is not nil, on another goroutine.
func (s *Server) startBatch(bt *batch) {
	if bt == nil {
		return
	}
	select {
	case s.b.senders.idle <- bt:
	default:
		s.b.tasks.Go(func() { s.b.runSender(bt) })
	}
}

// runSender runs bt and the batches that follow it in its lane, and then those that startBatch passes to it.
func (b *Backend) runSender(bt *batch) {
	for {
		for s := bt.calls[0].server; bt != nil; {
			bt = s.runBatch(bt)
		}
		if bt = b.senders.await(b.lifetime.Done()); bt == nil {
			return
		}
	}
}

// await returns the next batch, or nil if this sender should end.
func (ss *senders) await(stop <-chan struct{}) *batch {
	defer ss.count.Add(-1)
	if ss.count.Add(1) > maxOverlapping {
		return nil
	}
	select {
	case bt := <-ss.idle:
		return bt
	case <-stop:
		return nil
	}
}

// gather lets the goroutines that are ready to run queue their calls. Callers that got their results together
// usually call again at once, and the first of them would otherwise get a batch for itself. The caller holds s.mu.
func (s *Server) gather() {
	s.gatherers++
	s.mu.Unlock()
	runtime.Gosched()
	s.mu.Lock()
	s.gatherers--
}
