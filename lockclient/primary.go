package lockclient

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
)

// askPrimary is how often the client asks the Sentinels for the address of the primary, and
// askPrimaryDown how often while dials fail: work should go on within a second of a failover.
const (
	askPrimary     = time.Second
	askPrimaryDown = askPrimary / 4
)

// go-redis asks the Sentinels for an address before it dials the primary. These names of
// networks tell the dialer what it is called for; it dials Sentinels too.
const (
	toPrimary      = "primary"          // dial the address, which is the primary's
	whereIsPrimary = "where is primary" // return the address as a primaryAt error
)

// primaryAt is the address of the primary, as an error.
type primaryAt string

func (a primaryAt) Error() string { return "the primary is at " + string(a) }

// sentinelErrors returns the error of each Sentinel, the fastest first, if err says that none
// has named the primary.
func sentinelErrors(err error) []error {
	var joined interface{ Unwrap() []error }
	if !errors.As(err, &joined) || !strings.HasPrefix(err.Error(), "redis: all sentinels") {
		return nil
	}
	return joined.Unwrap()
}

// explainSentinels is explain for the errors of all Sentinels. One Sentinel is enough, so it
// prefers the error of one that may come back.
func explainSentinels(addr string, each []error) (explained error) {
	for _, err := range each {
		u, ok := errors.AsType[*UnavailableError](explain(addr, err))
		if !ok {
			return ErrClosed
		}
		if !u.permanent() && !u.replied() {
			return u
		}
		if errors.Is(err, redis.Nil) {
			u.Err, u.Fix = &connRefusal{"the Sentinel knows no primary of this name"}, "check the name in the redis url"
		}
		if explained == nil || permanent(explained) {
			explained = u
		}
	}
	return explained
}

// A primary closes every connection to a server that the Sentinels no longer name as the
// primary. After a failover the old one may be reachable and grant locks, as long as no
// Sentinel reaches it.
type primary struct {
	of *redis.Client // nil if there are no Sentinels

	mu    sync.Mutex
	terms map[string]term // by address, as given by the Sentinels
	next  chan struct{}   // closed at the next failover; nil if nobody has asked for it
}

// replaced returns a channel that is closed when the Sentinels name another primary.
func (p *primary) replaced() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.next == nil {
		p.next = make(chan struct{})
	}
	return p.next
}

// A term is a context for the connections to one address, which ends when that is no
// longer the primary.
type term struct {
	context.Context
	end context.CancelFunc
}

// term returns the context for a new connection to addr. It ends with life.
func (p *primary) term(life context.Context, addr string) context.Context {
	p.mu.Lock()
	defer p.mu.Unlock()
	t, ok := p.terms[addr]
	if !ok {
		t.Context, t.end = context.WithCancel(life)
		if p.terms == nil {
			p.terms = map[string]term{}
		}
		p.terms[addr] = t
	}
	return t
}

// follow checks the primary until life ends. Users dial the connections that it closes
// again, and a new subscription makes all holders renew and all waiters ask again.
// The failures of the old primary say nothing about the new one, so they delay no dial and
// no attempt.
func (p *primary) follow(life context.Context, dials *dialLimiter) {
	for {
		every := askPrimary
		if dials.failing.Load() {
			every = askPrimaryDown
		}
		select {
		case <-life.Done():
			return
		case <-time.After(every):
		}
		_, err := p.of.Options().Dialer(life, whereIsPrimary, "")
		var now primaryAt
		if !errors.As(err, &now) {
			continue // no Sentinel answers: keep the present primary
		}
		p.endTerms(string(now), dials)
	}
}

// endTerms ends the terms of all servers but the one at now.
func (p *primary) endTerms(now string, dials *dialLimiter) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for addr, t := range p.terms {
		if addr == now {
			continue
		}
		dials.answered()
		t.end()
		delete(p.terms, addr)
		if p.next != nil {
			close(p.next)
			p.next = nil
		}
	}
}

// DialHook implements redis.Hook. go-redis calls it for the primary, not for Sentinels.
func (p *primary) DialHook(next redis.DialHook) redis.DialHook {
	return func(ctx context.Context, _, addr string) (net.Conn, error) { return next(ctx, toPrimary, addr) }
}

// ProcessHook implements redis.Hook.
func (p *primary) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }

// ProcessPipelineHook implements redis.Hook.
func (p *primary) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}
