// Package join decides when and with whom this peer exchanges member tables (a full state sync,
// memberlist's push/pull). It contacts three kinds of address: the seeds, for as long as the peer
// runs; addresses that an operator gives; and members that the core (the membership state machine)
// names. These include lost members: members that have failed or are known only from an earlier
// run, and whose addresses are redialled to heal a partition. A LocalPeer performs each exchange.
//
// An attempt succeeds only if another peer answers. A seed that turns out to be this peer itself
// counts as a failed attempt, but is reported only while there is no other way into the cluster.
package join

import (
	"context"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/cluster/internal/address"
	"github.com/peerhq/peer/cluster/internal/core"
)

// LocalPeer gives a Joiner access to the local peer. Its methods are called from many goroutines.
type LocalPeer interface {
	// OthersAlive counts the other members that are alive.
	OthersAlive() int
	// HasMemberAt reports whether another member in the given state has the address addr.
	HasMemberAt(addr netip.AddrPort, state core.State) bool
	// IsSelf reports whether addr is known to lead to this peer.
	IsSelf(addr netip.AddrPort) bool
	// HasJoined reports whether this peer has ever received another member's table, whichever of the
	// two began the exchange.
	HasJoined() bool
	// IsLeaving reports whether this peer is leaving or closed.
	IsLeaving() bool

	// RefreshAddress updates this peer's advertised address before a seed is contacted. seedChanged
	// is true if the seed has new addresses.
	RefreshAddress(seedChanged bool)
	// VerifySameCluster returns nil if the peer at t.Addr belongs to this cluster, and
	// ErrForeignCluster if it does not. Another cluster may have taken over the address of a lost
	// member. It does not change the remote peer's state.
	VerifySameCluster(t core.PushPull) error
	// Exchange exchanges tables with the peer at addr. It returns ErrSelf if that is this peer.
	Exchange(addr netip.AddrPort) error

	// Spawn runs f on a goroutine, or reports false if this peer is closed.
	Spawn(f func()) bool
	// Context returns a context that is canceled when this peer is closed.
	Context() context.Context
	Logger() hclog.Logger
}

// Config holds the settings of a Joiner.
type Config struct {
	Seeds     []address.Seed
	Resolver  address.Resolver
	Now       func() time.Time // the wall clock
	Leaving   <-chan struct{}  // closed when this peer leaves
	Closing   <-chan struct{}  // closed when this peer is closed
	ErrClosed error            // returned by attempts after leaving or closing
}

// Joiner starts the exchanges of one peer. It is safe for concurrent use.
type Joiner struct {
	local LocalPeer
	cfg   Config

	seeds                  *seedList
	exchanges              atomic.Int32                       // number of exchanges in progress
	lastKeyOrLabelMismatch atomic.Pointer[keyOrLabelMismatch] // latest refusal due to a different gossip key or cluster label

	mu                 sync.Mutex
	contacting         map[netip.AddrPort]struct{} // addresses with a background exchange in progress
	loggedForeignAddrs []netip.AddrPort            // addresses already logged as belonging to another cluster
}

// New returns a Joiner. It contacts no seed until RunSeedLoop is called.
func New(local LocalPeer, cfg Config) *Joiner {
	return &Joiner{local: local, cfg: cfg, seeds: newSeedList(cfg.Seeds), contacting: map[netip.AddrPort]struct{}{}}
}

// alone reports whether no other member is alive.
func (j *Joiner) alone() bool { return j.local.OthersAlive() == 0 }
