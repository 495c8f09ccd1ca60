package lockclient

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	// subscriptionPing is how often a subscription is tested while no messages arrive.
	subscriptionPing = 10 * time.Second
	// maxUnused bounds the channels in a subscription that are no longer used.
	maxUnused = 1000
)

// A subscriber has the subscription to all channels on one server, from the first channel
// until Close.
//
// Its goroutines: listen, and while it is subscribed one that adds channels.
type subscriber struct {
	c    *Client
	node *redis.Client
	wake chan struct{} // capacity 1; signals channels to add

	// Guarded by Client.mu.
	channels map[string]*channel
	added    []string // not yet subscribed to
	hangUp   context.CancelFunc
}

// subscribe subscribes to ch, unless that was done before.
func (c *Client) subscribe(ch *channel) {
	if ch.opened.CompareAndSwap(false, true) {
		c.background(func() { c.place(ch) })
	}
}

// place adds ch to the subscriber of the server that has its slot.
func (c *Client) place(ch *channel) {
	for attempt := 0; ; attempt++ {
		srv, err := c.server(c.life, ch.name)
		if err == nil {
			c.placeAt(srv.node, ch)
			return
		}
		if !c.pause(c.life, attempt) {
			return
		}
	}
}

func (c *Client) placeAt(node *redis.Client, ch *channel) {
	c.mu.Lock()
	s := c.subscribers[node]
	isNew := s == nil
	if isNew {
		s = &subscriber{c: c, node: node, wake: make(chan struct{}, 1), channels: map[string]*channel{}, hangUp: func() {}}
		c.subscribers[node] = s
	}
	s.add(ch)
	c.mu.Unlock()
	if isNew {
		c.background(s.listen)
	}
}

// add subscribes to ch. If too many channels are unused, it restarts the subscription
// without them. The caller holds Client.mu.
func (s *subscriber) add(ch *channel) {
	s.channels[ch.name] = ch
	s.added = append(s.added, ch.name)
	if len(s.channels) > maxUnused {
		unused := 0
		for _, ch := range s.channels {
			if ch.users == 0 {
				unused++
			}
		}
		if unused > max(maxUnused, len(s.channels)/2) {
			s.hangUp()
		}
	}
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// listen keeps the subscription open, and handles its messages.
func (s *subscriber) listen() {
	c := s.c
	for attempt := 0; c.life.Err() == nil; attempt++ {
		began := now()
		err := s.hear(func() { attempt = 0 })
		s.unsubscribed(nil)
		if c.life.Err() != nil {
			return
		}
		err = explain(c.addr, err)
		c.cfg.Logger.Debug("subscription broke", "addr", c.addr, "err", err)
		if permanent(err) {
			s.unsubscribed(err)
			c.pause(c.life, slowly)
		} else if !(now().sub(began) > time.Second && attempt == 0) {
			// Otherwise it has worked: reconnect at once, because a waiter may miss its
			// turn.
			c.pause(c.life, attempt)
		}
		if c.clustered && s.move() {
			return
		}
	}
}

// move moves the channels to the servers that have their slots now. It returns true if
// none remains here; then s has ended.
func (s *subscriber) move() bool {
	c := s.c
	// ForEachMaster reads the slots first, and waits for them; ReloadState does not wait.
	_ = c.rdb.(*redis.ClusterClient).ForEachMaster(c.life, func(context.Context, *redis.Client) error { return nil })
	c.mu.Lock()
	channels := s.channels
	s.channels, s.added = map[string]*channel{}, nil
	for name, ch := range c.channels {
		if ch.users == 0 && channels[ch.name] == ch {
			delete(c.channels, name)
			delete(channels, ch.name)
		}
	}
	c.mu.Unlock()
	for _, ch := range channels {
		c.place(ch)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(s.channels) > 0 {
		return false
	}
	delete(c.subscribers, s.node)
	return true
}

// resubscribe opens the subscription to srv again, if there is one.
func (c *Client) resubscribe(srv *server) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s := c.subscribers[srv.node]; s != nil {
		s.hangUp()
	}
}

// hear subscribes to all channels, and handles messages until the connection breaks. It
// calls up at each confirmed subscription.
func (s *subscriber) hear(up func()) error {
	c := s.c
	life, hangUp := context.WithCancel(c.life)
	defer hangUp()
	life = context.WithValue(life, purposeKey{}, &purpose{life: life})
	ps := s.node.Subscribe(life)
	defer ps.Close()
	c.mu.Lock()
	s.hangUp, s.added = hangUp, slices.Collect(maps.Keys(s.channels))
	c.mu.Unlock()
	if err := s.subscribe(life, ps); err != nil {
		c.dials.failed(err)
		return err
	}
	c.background(func() {
		for {
			select {
			case <-s.wake:
				if s.subscribe(life, ps) != nil {
					hangUp()
				}
			case <-life.Done():
				return
			}
		}
	})
	asked := true // an answer is expected: first the confirmation
	for {
		wait := subscriptionPing
		if asked {
			wait = pingTimeout + minCallTimeout
		}
		msg, err := ps.ReceiveTimeout(life, wait)
		var netErr net.Error
		switch {
		case err == nil:
		case errors.As(err, &netErr) && netErr.Timeout() && !asked:
			if err := ps.Ping(life); err != nil {
				return err
			}
			asked = true
			continue
		default:
			return err
		}
		asked = false
		switch msg := msg.(type) {
		case *redis.Subscription:
			if strings.HasSuffix(msg.Kind, "unsubscribe") {
				return errMoved
			}
			up()
			c.mu.Lock()
			ch := s.channels[msg.Channel]
			if ch != nil {
				ch.subscribed.Store(true)
				ch.err = nil
			}
			c.mu.Unlock()
			c.askAgain(ch)
		case *redis.Message:
			c.receive(msg.Payload)
		}
	}
}

// errMoved: the server has ended the subscription to a channel because its slot moved.
var errMoved = errors.New("the slot of the channel has moved")

// subscribe subscribes to the added channels, with one command for each, because a command
// cannot name channels of several slots.
func (s *subscriber) subscribe(ctx context.Context, ps *redis.PubSub) error {
	s.c.mu.Lock()
	added := s.added
	s.added = nil
	s.c.mu.Unlock()
	for _, name := range added {
		err := error(nil)
		if s.c.clustered {
			err = ps.SSubscribe(ctx, name)
		} else {
			err = ps.Subscribe(ctx, name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// unsubscribed records that no messages arrive through the channels of s. If err is not
// nil, that is permanent, and present and later waiters on these channels fail with it.
func (s *subscriber) unsubscribed(err error) {
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	for _, ch := range s.channels {
		ch.subscribed.Store(false)
		if err != nil {
			ch.err = err
		}
	}
	if err == nil {
		return
	}
	for _, q := range s.c.queues {
		for _, r := range q.waiters {
			if r.channel != nil && s.channels[r.channel.name] == r.channel {
				r.err = err
				r.signal()
			}
		}
	}
}
