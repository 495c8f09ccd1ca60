package lockclient

import (
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"math"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

// closeGrace is how long Close waits for Redis to release the locks held.
const closeGrace = 2 * time.Second

// A Client takes locks in one Redis. Its methods are safe for concurrent use.
//
// Its goroutines: one that pings Redis, one that calls OnEvent if that is set, one that
// follows the primary if there are Sentinels or pings all primaries of a Cluster, two for
// each subscription (from the first waiter on), and short-lived ones: for connections, for
// renewals, for questions to Sentinels, for the heartbeats of waiters, and to release what
// nobody waits for any more. Close waits for all.
type Client struct {
	cfg       Config
	addr      string
	id        string // node/instance
	seq       atomic.Uint64
	meta      string // for cfg.TTL
	ttlMS     string
	rdb       redis.UniversalClient // finds and dials servers
	servers   sync.Map              // *server by its *redis.Client
	timeout   time.Duration         // of a call to Redis
	located   atomic.Bool           // the slots of the Cluster have been read
	locates   atomic.Int64          // further reads of them, see locateFirst
	opening   sync.Mutex            // held while a server is added
	unplugged bool                  // no more connections are made; guarded by opening
	dials     *dialLimiter
	sentinels *sentinels // nil without Sentinel
	timers    timers
	loading   atomic.Bool // scripts are being preloaded
	events    *events
	health    health
	clustered bool

	life    context.Context // canceled when Close begins
	end     context.CancelFunc
	hangUp  context.CancelFunc // cancels dials
	closing atomic.Bool
	closed  chan struct{}

	mu          sync.Mutex
	running     int           // goroutines and calls that Close must wait for
	idle        chan struct{} // if not nil, closed when running becomes 0
	stopped     bool
	requests    map[string]*request // by ID, from their first call until they or their locks have ended
	queues      map[string]*queue   // by name
	channels    map[string]*channel // by the name of their lock; without a Cluster there is only one, named ""
	subscribers map[*redis.Client]*subscriber
}

// Start returns a client for the Redis in cfg, and connects in the background: it is no
// error if Redis cannot be reached yet. A malformed URL or an unusable password file is
// an error.
func Start(cfg Config) (*Client, error) {
	cfg = cfg.withDefaults()
	if err := cfg.validate(); err != nil {
		return nil, fmt.Errorf("start lock client: %w", err)
	}
	var instance [8]byte
	if _, err := io.ReadFull(cfg.Rand, instance[:]); err != nil {
		return nil, fmt.Errorf("start lock client: draw an instance: %w", err)
	}
	dialled, hangUp := context.WithCancel(context.Background())
	c := &Client{
		cfg: cfg, id: escapeNode(cfg.Node) + "/" + hex.EncodeToString(instance[:]), meta: cfg.meta(cfg.TTL, false, ""),
		ttlMS: strconv.FormatInt(cfg.TTL.Milliseconds(), 10),
		dials: &dialLimiter{}, hangUp: hangUp, closed: make(chan struct{}),
		requests: map[string]*request{}, queues: map[string]*queue{}, channels: map[string]*channel{}, subscribers: map[*redis.Client]*subscriber{},
	}
	if err := c.connect(dialled); err != nil {
		hangUp()
		return nil, fmt.Errorf("start lock client: %w", err)
	}
	c.timers.wake = c.wake
	c.health.troubled.Store(true)
	c.health.answered.Store(math.MinInt64 / 2)
	c.life, c.end = context.WithCancel(context.Background())
	c.events = startEvents(cfg.OnEvent)
	c.background(c.watchHealth)
	if c.clustered {
		c.background(c.watchPrimaries)
	}
	if c.sentinels != nil {
		c.background(func() { c.sentinels.follow(c.life) })
	}
	return c, nil
}

// begin makes Close wait until done is called. It returns false after Close.
func (c *Client) begin() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stopped {
		return false
	}
	c.running++
	return true
}

func (c *Client) done() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.running--
	if c.running == 0 && c.idle != nil {
		close(c.idle)
		c.idle = nil
	}
}

// background runs f on a goroutine that Close waits for. After Close it does nothing and
// returns false.
func (c *Client) background(f func()) bool {
	if !c.begin() {
		return false
	}
	go func() {
		defer c.done()
		f()
	}()
	return true
}

// awaitIdle waits until nothing runs any more, or until ctx is done. After that nothing
// can start.
func (c *Client) awaitIdle(ctx context.Context) {
	for {
		c.mu.Lock()
		if c.running == 0 || ctx.Err() != nil {
			c.stopped = true
			c.mu.Unlock()
			return
		}
		if c.idle == nil {
			c.idle = make(chan struct{})
		}
		idle := c.idle
		c.mu.Unlock()
		select {
		case <-idle:
		case <-ctx.Done():
		}
	}
}

// Close releases every lock held, leaves every queue and returns when the last goroutine
// of the client has ended, after about two seconds at most. Locks that Redis does not
// release in that time expire. It may be called more than once.
func (c *Client) Close() error {
	if !c.closing.CompareAndSwap(false, true) {
		<-c.closed
		return nil
	}
	defer close(c.closed)
	c.end()
	held := c.quiesce()
	ctx, cancel := context.WithTimeout(context.Background(), closeGrace)
	defer cancel()
	for _, l := range held {
		c.background(func() { l.Release(ctx) })
	}
	c.awaitIdle(ctx)
	c.timers.stop()
	c.disconnect() // ends calls that still wait for an answer
	c.awaitIdle(context.Background())
	c.events.stop()
	return nil
}

// Abandon ends the client like the death of its process: it closes the connections
// without releasing a lock or leaving a queue, and calls OnEvent no more. The locks are
// lost here at once, with ErrClosed as the reason, but Redis keeps them and the waiters
// until they expire. It returns when the last goroutine has ended. It is meant for tests,
// and to cut short a Close that is running.
func (c *Client) Abandon() {
	c.events.mute()
	c.disconnect() // first, so that nothing more is sent
	if !c.closing.CompareAndSwap(false, true) {
		<-c.closed
		return
	}
	defer close(c.closed)
	c.end()
	for _, l := range c.quiesce() {
		l.lose(ErrClosed, false)
	}
	c.timers.stop()
	c.awaitIdle(context.Background())
	c.events.stop()
}

// quiesce wakes the waiters, which then see that the client closes, stops their
// heartbeats, and returns the locks held.
func (c *Client) quiesce() []*Lock {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range c.requests {
		r.signal()
	}
	for _, q := range c.queues {
		q.timer.Stop()
	}
	return c.held()
}

// held returns the locks held. The caller holds c.mu.
func (c *Client) held() (locks []*Lock) {
	for _, r := range c.requests {
		if r.lock != nil {
			locks = append(locks, r.lock)
		}
	}
	return locks
}
