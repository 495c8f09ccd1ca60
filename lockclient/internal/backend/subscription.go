package backend

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	// subscriptionPingInterval is how often a subscription is tested while no messages arrive, and
	// subscriptionTimeout how long the answer may take.
	subscriptionPingInterval = 10 * time.Second
	subscriptionTimeout      = 7 * time.Second
	// maxUnusedChannels is how many channels without users may stay subscribed on one connection.
	maxUnusedChannels = 1000
)

// A Channel is a pub/sub channel. In a Cluster it is a sharded one.
type Channel struct {
	Name string

	requested  atomic.Bool // Subscribe has been called
	subscribed atomic.Bool
	// elsewhere is true if the subscription may be at another node of a Cluster than the lock.
	// Messages reach it, but PUBLISH does not count it.
	elsewhere atomic.Bool
	refusal   atomic.Pointer[error]
	users     int // guarded by subscriptions.mu
}

// Subscribed reports whether Redis has confirmed the subscription, and counts it as a receiver.
func (ch *Channel) Subscribed() bool { return ch.subscribed.Load() && !ch.elsewhere.Load() }

// Answered reports whether Redis has confirmed or refused the subscription.
func (ch *Channel) Answered() bool { return ch.subscribed.Load() || ch.Refusal() != nil }

// Refusal returns why Redis has refused the subscription permanently, or nil.
func (ch *Channel) Refusal() error {
	if err := ch.refusal.Load(); err != nil {
		return *err
	}
	return nil
}

// subscriptions contains all channels by name, and one subscriber for each server that has
// channels.
type subscriptions struct {
	b *Backend

	mu       sync.Mutex
	channels map[string]*Channel
	byServer map[*Server]*subscriber
}

// A subscriber keeps one connection subscribed. subscriptions.mu guards its fields.
type subscriber struct {
	*subscriptions
	server *Server
	wake   chan struct{} // capacity 1; signals channels to add

	assigned   map[string]*Channel // channels on this server, by name
	pending    []string            // names of the channels that are not yet subscribed to
	disconnect context.CancelFunc  // closes the current connection, so that run reconnects
	// countUnusedAt is the number of channels above which the unused ones are counted again. It grows
	// by a factor, so that counting costs a constant time for each channel.
	countUnusedAt int
}

// UseChannel returns the Channel with this name, and counts the caller as a user until
// ReleaseChannel. It does not subscribe.
func (b *Backend) UseChannel(name string) *Channel {
	b.subs.mu.Lock()
	defer b.subs.mu.Unlock()
	ch := b.subs.channels[name]
	if ch == nil {
		ch = &Channel{Name: name}
		b.subs.channels[name] = ch
	}
	ch.users++
	return ch
}

// ReleaseChannel undoes UseChannel. The channel stays subscribed for the next user, until more than
// maxUnusedChannels are unused.
func (b *Backend) ReleaseChannel(ch *Channel) {
	b.subs.mu.Lock()
	defer b.subs.mu.Unlock()
	ch.users--
	if ch.users == 0 && !ch.requested.Load() {
		delete(b.subs.channels, ch.Name)
	}
}

// Subscribe subscribes to ch in the background, unless that was done before.
func (b *Backend) Subscribe(ch *Channel) {
	if !ch.requested.Swap(true) {
		b.tasks.Go(func() { b.subs.assign(ch) })
	}
}

// assign adds ch to the subscriber of the server that has its slot. If too many channels there are
// unused, it restarts that subscription without them.
func (ss *subscriptions) assign(ch *Channel) {
	b := ss.b
	server, err := b.serverFor(b.lifetime, ch.Name)
	for failures := 0; err != nil; failures++ {
		if !b.WaitBackoff(b.lifetime, failures) {
			return
		}
		server, err = b.serverFor(b.lifetime, ch.Name)
	}
	hidden, err := b.hiddenPrimaries(b.lifetime)
	ch.elsewhere.Store(hidden != nil || err != nil)
	ss.mu.Lock()
	defer ss.mu.Unlock()
	s := ss.byServer[server]
	if s == nil {
		s = &subscriber{subscriptions: ss, server: server, wake: make(chan struct{}, 1), assigned: map[string]*Channel{}, disconnect: func() {}}
		ss.byServer[server] = s
		b.tasks.Go(s.run)
	}
	s.assigned[ch.Name] = ch
	s.pending = append(s.pending, ch.Name)
	if len(s.assigned) > max(maxUnusedChannels, s.countUnusedAt) {
		s.countUnusedAt = len(s.assigned) * 9 / 8
		unused := slices.DeleteFunc(slices.Collect(maps.Values(s.assigned)), func(ch *Channel) bool { return ch.users > 0 })
		if len(unused) > max(maxUnusedChannels, len(s.assigned)/2) {
			s.disconnect()
		}
	}
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// restart opens the subscription to server again, if there is one.
func (ss *subscriptions) restart(server *Server) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	if s := ss.byServer[server]; s != nil {
		s.disconnect()
	}
}

// reroute restarts the subscriptions to Cluster nodes that no longer serve the hash slot of one of
// their channels. A node that has become a replica does not disconnect its subscribers by itself.
func (ss *subscriptions) reroute() {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	for server, s := range ss.byServer {
		for name := range s.assigned {
			if now, err := ss.b.serverFor(ss.b.lifetime, name); err == nil && now != server {
				s.disconnect()
				break
			}
		}
	}
}

// run keeps the subscription open, and reconnects with backoff after errors.
func (s *subscriber) run() {
	b := s.b
	for failures := 0; ; failures++ {
		start := time.Now()
		confirmed, err := s.listen()
		if b.lifetime.Err() != nil {
			return
		}
		err = s.server.classifyError(err)
		if confirmed {
			failures = 0
		} else if e, ok := errors.AsType[*Error](err); ok && e.Cause == CausePassword {
			b.dialer.limiter.recordFailure(&dialError{addr: e.Addr, err: e})
		}
		if e, ok := errors.AsType[*Error](err); ok && e.notExecuted { // a broken subscription alone is no outage
			s.server.outage.recordFailure(err, start)
		}
		pause, restarting := RestartPause(err)
		final := ActionOf(err) == Final
		for _, ch := range s.all() {
			ch.subscribed.Store(false)
			if final {
				ch.refusal.Store(&err)
				b.cfg.OnChannel(ch, err)
			}
		}
		switch {
		case final:
			b.WaitBackoff(b.lifetime, LongBackoff)
		case restarting:
			sleep(b.lifetime, pause, nil)
		// Back off only if the subscription never worked, or failed quickly. Otherwise reconnect at
		// once, because messages are lost in the meantime.
		case !confirmed || time.Since(start) <= time.Second:
			b.WaitBackoff(b.lifetime, failures)
		}
		if b.IsCluster() && s.reassignChannels() {
			return
		}
	}
}

func (s *subscriber) all() []*Channel {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.assigned))
}

// reassignChannels moves the channels in use to the servers that have their slots now. It returns
// true if none remains here; then s has ended.
func (s *subscriber) reassignChannels() bool {
	_, _ = s.b.primaries(s.b.lifetime) // reads the slots
	s.mu.Lock()
	channels := s.assigned
	s.assigned = map[string]*Channel{}
	s.countUnusedAt = 0
	s.pending = nil
	for name, ch := range channels {
		if ch.users == 0 {
			delete(s.channels, name)
			delete(channels, name)
		}
	}
	s.mu.Unlock()
	for _, ch := range channels {
		s.assign(ch)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.assigned) == 0 {
		delete(s.byServer, s.server)
	}
	return len(s.assigned) == 0
}

// errMoved means that the server has ended the subscription to a channel because its slot moved.
var errMoved = errors.New("the slot of the channel has moved")

// listen subscribes to all channels, and passes on messages until the connection breaks. It reports
// whether Redis has confirmed a subscription.
func (s *subscriber) listen() (confirmed bool, err error) {
	ctx, disconnect := context.WithCancel(s.b.lifetime)
	defer disconnect()
	ctx = withPubSubDial(ctx)
	ps := s.server.node.Subscribe(ctx)
	defer ps.Close()
	s.mu.Lock()
	s.disconnect = disconnect
	s.pending = slices.Collect(maps.Keys(s.assigned))
	s.mu.Unlock()
	defer func() {
		if ctx.Err() != nil {
			err = net.ErrClosed // go-redis's ErrClosed would be taken for a closed Backend
		}
	}()
	if err := s.subscribe(ctx, ps); err != nil {
		return false, err
	}
	s.b.tasks.Go(func() {
		defer ps.Close() // ends a Receive
		for {
			select {
			case <-s.wake:
				if s.subscribe(ctx, ps) != nil {
					disconnect()
				}
			case <-ctx.Done():
				return
			}
		}
	})
	for wait := subscriptionTimeout; ; {
		msg, err := ps.ReceiveTimeout(ctx, wait)
		if t, ok := errors.AsType[net.Error](err); ok && t.Timeout() && wait == subscriptionPingInterval {
			wait = subscriptionTimeout
			err = ps.Ping(ctx)
			if err == nil {
				continue
			}
		}
		if err != nil {
			return confirmed, err
		}
		wait = subscriptionPingInterval
		switch msg := msg.(type) {
		case *redis.Message:
			s.b.cfg.OnMessage(msg.Payload)
		case *redis.Subscription:
			if strings.HasSuffix(msg.Kind, "unsubscribe") {
				return confirmed, errMoved
			}
			confirmed = true
			s.b.dialer.limiter.reset()
			s.server.outage.recordSubscribed()
			s.mu.Lock()
			ch := s.assigned[msg.Channel]
			s.mu.Unlock()
			if ch != nil {
				ch.subscribed.Store(true)
				ch.refusal.Store(nil)
				s.b.cfg.OnChannel(ch, nil)
			}
		}
	}
}

// subscribe subscribes to the pending channels, with one command for each, because a command cannot
// name channels of several slots.
func (s *subscriber) subscribe(ctx context.Context, ps *redis.PubSub) error {
	s.mu.Lock()
	pending := s.pending
	s.pending = nil
	s.mu.Unlock()
	subscribe := ps.Subscribe
	if s.b.IsCluster() {
		subscribe = ps.SSubscribe
	}
	for _, name := range pending {
		if err := subscribe(ctx, name); err != nil {
			return err
		}
	}
	return nil
}
