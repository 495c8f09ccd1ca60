// Package backend sends commands to a Redis through go-redis, and knows nothing of locks. It adds
// these features to go-redis:
//
//   - Commands of concurrent callers go in one pipeline, and a context ends only its own
//     caller's wait (batch.go).
//   - One table says how each error is handled (replies.go). go-redis repeats no command by
//     itself, because a caller must know whether one may have run twice.
//   - A connection that has become silent is noticed long before its timeout (watchdog.go).
//   - Replicas can confirm the writes of a whole batch at once (confirm.go).
//   - Subscriptions follow their server (subscription.go), and health is tracked (health.go).
//
// The go-redis client is supplied by the user (userclient.go), or is made from a URL. Only in the
// second case does the package see connections (dial.go): it limits failing dials, follows DNS
// names that change their address, asks all Sentinels, and reads the slots of a Cluster from
// whichever node answers first.
package backend

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/internal/base/redisconn"
	"github.com/peerhq/peer/lockclient/internal/task"
)

// Config configures a Backend.
type Config struct {
	// Redis is a user-supplied go-redis client. The fields from URL to Timeout are used only if it
	// is nil.
	Redis      redis.UniversalClient
	URL        string
	Username   string
	ServerName string      // name that certificates must have; default: the dialled host
	TLS        *tls.Config // replaces the certificates in Files
	Files      *redisconn.Files
	Dial       func(ctx context.Context, network, addr string) (net.Conn, error)
	// Lookup resolves host names for Dial. If it is nil, Dial gets the names.
	Lookup  func(ctx context.Context, host string) ([]netip.Addr, error)
	Timeout time.Duration // how long to wait for a reply

	// MajorityOf is not 0 if the caller relies on one primary and its replicas, see confirm.go.
	MajorityOf int
	// Replicates is set if the caller uses Replicate, whose WAITs need connections of their own.
	Replicates bool

	// The callbacks must not block, except ProbeWrite.
	OnMessage func(payload string)
	// OnChannel is called when Redis has confirmed a subscription (earlier messages may have been
	// missed), or has refused it permanently.
	OnChannel func(ch *Channel, refusal error)
	// OnHealth is called when Redis goes up or down, or begins or ceases to refuse commands. The
	// calls are in order.
	OnHealth func(before, now Health)
	// ProbeWrite must send a write through the Backend, whose result updates Health. A ping cannot
	// show that Redis accepts writes, because a read-only replica answers pings too. It must
	// return after timeout: the loop that calls it also reloads the slots of a Cluster, and so finds
	// the successor of a primary that hangs.
	ProbeWrite func(timeout time.Duration)
}

// A clusterClient is a *redis.ClusterClient, or a type that embeds one.
type clusterClient interface {
	MasterForKey(ctx context.Context, key string) (*redis.Client, error)
	ForEachMaster(ctx context.Context, fn func(context.Context, *redis.Client) error) error
}

// A Backend is a client of one Redis deployment: a server, the primary of some Sentinels, or a
// Cluster. Its methods are safe for concurrent use.
type Backend struct {
	Addr string // address for display, without credentials

	cfg       Config
	rdb       redis.UniversalClient
	cluster   clusterClient // nil for one server
	dialer    dialer
	sentinels *sentinels // nil without Sentinels, or with the user-supplied client
	health    health
	subs      subscriptions
	// lastRoundTrip is the round trip of the last answered batch, in ns.
	lastRoundTrip atomic.Int64

	lifetime       context.Context // ends with Disconnect
	cancel         context.CancelFunc
	disconnectOnce sync.Once
	tasks          task.Group
	senders        senders

	// mayHideCluster is true while the user-supplied client may hide a ClusterClient, see
	// hiddencluster.go.
	mayHideCluster atomic.Bool

	single     *Server     // the only server; nil for a Cluster
	slotsKnown atomic.Bool // the slots of the Cluster are known
	mu         sync.Mutex
	servers    map[string]*Server // nodes of a Cluster, by address
	loading    *slotsLoad         // nil unless the slots are being read
}

// Check returns the error that Open would return for cfg. It reads the files.
func Check(cfg Config) error {
	var err error
	if cfg.Redis != nil {
		err = checkUserClient(cfg.Redis)
	} else {
		_, err = clientOptions(cfg)
	}
	if err == nil && cfg.MajorityOf > 0 && UsesCluster(cfg.Redis, cfg.URL) {
		return fmt.Errorf("%s cannot count the servers of a Redis Cluster, where locks move between primaries: remove it", MajoritySetting())
	}
	return err
}

// Open returns a Backend, without using the network. Start must be called next.
func Open(cfg Config) (*Backend, error) {
	if err := Check(cfg); err != nil {
		return nil, err
	}
	b := &Backend{cfg: cfg, rdb: cfg.Redis, servers: map[string]*Server{}}
	b.lifetime, b.cancel = context.WithCancel(Background())
	b.Addr, _ = AddrAndDB(cfg.Redis, cfg.URL)
	if b.Addr == "" {
		b.Addr = "behind Config.Redis"
	}
	b.health.b = b
	b.senders.idle = make(chan *batch)
	b.subs = subscriptions{b: b, channels: map[string]*Channel{}, byServer: map[*Server]*subscriber{}}
	if b.rdb == nil {
		b.rdb = b.newClient()
	}
	b.cluster = clusterOf(b.rdb)
	if b.cluster == nil {
		b.single = &Server{b: b, node: b.rdb}
		inner, _ := unwrap(b.rdb)
		b.mayHideCluster.Store(inner == nil)
	}
	return b, nil
}

// Start starts the goroutines that monitor Redis. From then on the callbacks may be called.
func (b *Backend) Start() {
	b.tasks.Go(b.health.pingLoop)
	if b.sentinels != nil {
		b.tasks.Go(b.sentinels.pollLoop)
	}
	if b.cfg.Redis == nil && b.cfg.Lookup != nil {
		b.tasks.Go(b.dialer.reresolveLoop)
	}
}

// IsCluster reports whether Redis is a Cluster, where each pub/sub channel is served by the node of
// its hash slot.
func (b *Backend) IsCluster() bool { return b.cluster != nil }

// Disconnect ends all calls with ErrClosed, and sends nothing more. The user-supplied client stays
// open.
func (b *Backend) Disconnect() {
	b.disconnectOnce.Do(func() {
		b.cancel()
		for _, s := range b.dialer.all() {
			s.Close()
		}
	})
}

// Wait returns when all goroutines have ended after Disconnect. A goroutine that is inside the
// user-supplied client cannot be interrupted: it is waited for until ctx is done.
func (b *Backend) Wait(ctx context.Context) {
	if b.cfg.Redis != nil {
		b.tasks.Wait(ctx)
		return
	}
	b.tasks.Wait(context.Background())
	// The pools are closed last: go-redis logs each connection that comes back to a closed one.
	b.rdb.Close()
	if b.sentinels != nil {
		b.sentinels.close()
	}
}

// serverFor returns the server that has key.
func (b *Backend) serverFor(ctx context.Context, key string) (*Server, error) {
	if b.single != nil {
		return b.single, nil
	}
	if !b.slotsKnown.Load() {
		if _, err := b.primaries(ctx); err != nil {
			return nil, err
		}
	}
	node, err := b.cluster.MasterForKey(b.lifetime, key) // does not wait, since the slots are known
	if errors.Is(err, redis.ErrClosed) {
		return nil, b.classifyError(b.Addr, err)
	}
	if err != nil { // the slot has no live primary, which Redis would report as CLUSTERDOWN
		return nil, &Error{Addr: b.Addr, Cause: CauseOther, Action: Retry, Err: err, text: unservedText, Fix: unservedFix, notExecuted: true}
	}
	return b.serverOf(node), nil
}

// serverOf returns the server for a node of the Cluster.
func (b *Backend) serverOf(node *redis.Client) *Server {
	addr := node.Options().Addr
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.servers[addr]
	if s == nil || s.node != node { // go-redis replaces a node that has left and returned
		s = &Server{b: b, node: node, addr: addr}
		b.servers[addr] = s
	}
	return s
}

// A slotsLoad is one fetch of a Cluster's map from hash slots to nodes, shared by all callers that
// wait for it.
type slotsLoad struct {
	done    chan struct{}
	servers []*Server
	err     error
}

// primaries returns the primary servers. For a Cluster it reloads the slots; if the Cluster does
// not answer, it returns the last known primaries.
func (b *Backend) primaries(ctx context.Context) ([]*Server, error) {
	if b.single != nil {
		return []*Server{b.single}, nil
	}
	b.mu.Lock()
	l := b.loading
	if l == nil {
		l = &slotsLoad{done: make(chan struct{})}
		b.loading = l
		b.tasks.Go(func() { b.loadSlots(l) })
	}
	b.mu.Unlock()
	select {
	case <-l.done:
		return l.servers, l.err
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	case <-b.lifetime.Done():
		return nil, ErrClosed
	}
}

// loadSlots reads the primaries of the Cluster into l, and moves subscriptions to the right nodes.
func (b *Backend) loadSlots(l *slotsLoad) {
	defer close(l.done)
	var mu sync.Mutex
	l.err = b.classifyError(b.Addr, b.cluster.ForEachMaster(b.lifetime, func(_ context.Context, node *redis.Client) error {
		mu.Lock()
		defer mu.Unlock()
		l.servers = append(l.servers, b.serverOf(node))
		return nil
	}))
	l.servers = b.slotOwners(l.servers)
	b.mu.Lock()
	b.loading = nil
	known := slices.Collect(maps.Values(b.servers))
	b.mu.Unlock()
	if l.err != nil {
		b.health.recordFailure(l.err, true)
		return
	}
	b.slotsKnown.Store(true)
	b.subs.reroute()
	for _, s := range known {
		if !slices.Contains(l.servers, s) { // a hung primary that was replaced redirects nobody
			s.resendOverdue(time.Now().Add(-defaultProbeAfter))
		}
	}
}

// slotOwners returns the primaries that own a slot, or all of them if it cannot tell. Since v9.24,
// go-redis also lists primaries without slots, such as a dead one that has been replaced. It does
// not expose its slot map, so the slots are looked up one at a time, in memory.
func (b *Backend) slotOwners(primaries []*Server) []*Server {
	if b.cfg.Redis == nil || len(primaries) < 2 { // slotsHook reports only owners
		return primaries
	}
	var owners []*Server
	var previous *redis.Client
	for _, tag := range slotTags() {
		node, err := b.cluster.MasterForKey(b.lifetime, tag)
		if err != nil { // an owner is down, and Scan must not skip it
			return primaries
		}
		if node == previous {
			continue
		}
		previous = node
		s := b.serverOf(node)
		if !slices.Contains(primaries, s) { // the slot has just moved, or has no owner
			return primaries
		}
		if !slices.Contains(owners, s) {
			owners = append(owners, s)
		}
	}
	return owners
}
