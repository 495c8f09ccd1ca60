// Package join decides when and where this peer exchanges tables: with its seeds, for as long as
// it runs, with the addresses that an operator gives, and with the members that the core names,
// the lost ones among them. Its Host carries out each exchange.
//
// An attempt succeeds only if another peer answers: a seed that is this peer itself has not
// answered.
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

// Host is the peer that joins. Its methods are called from many goroutines.
type Host interface {
	// OthersAlive counts the other members that are alive.
	OthersAlive() int
	// IsMember reports whether addr is that of another member in this state.
	IsMember(addr netip.AddrPort, state core.State) bool
	// IsSelf reports whether addr is known to lead to this peer.
	IsSelf(addr netip.AddrPort) bool
	// IsLeaving reports whether this peer leaves or is closed.
	IsLeaving() bool

	// CheckAddress is called before a seed is told the address of this peer. seedChanged is
	// true if the seed has new addresses.
	CheckAddress(seedChanged bool)
	// Identify returns nil if the peer at the address of a lost member is of this cluster, and
	// ErrUnrelated if it is not. It changes nothing there.
	Identify(t core.Contact) error
	// Exchange exchanges tables with the peer at addr. It returns ErrSelf if that is this peer.
	Exchange(addr netip.AddrPort) error

	// Spawn runs f on a goroutine, or reports false if this peer is closed.
	Spawn(f func()) bool
	// Context ends when this peer is closed.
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
	ErrClosed error            // the result of each attempt after either
}

// Joiner starts the exchanges of one peer. It is safe for concurrent use.
type Joiner struct {
	host Host
	cfg  Config

	seeds        *seedList
	exchanges    atomic.Int32 // in progress
	lastMismatch atomic.Pointer[mismatch]

	mu              sync.Mutex
	contacting      map[netip.AddrPort]struct{}
	unrelatedLogged []netip.AddrPort // that were logged
}

// New returns a Joiner. It tries no seed before FollowSeeds.
func New(host Host, cfg Config) *Joiner {
	return &Joiner{host: host, cfg: cfg, seeds: newSeedList(cfg.Seeds), contacting: map[netip.AddrPort]struct{}{}}
}

func (j *Joiner) alone() bool { return j.host.OthersAlive() == 0 }
