package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/cluster/internal/core"
	"github.com/peerhq/peer/cluster/internal/join"
	"github.com/peerhq/peer/cluster/internal/port"
	"github.com/peerhq/peer/cluster/internal/wire"
)

// joinAdapter implements join.LocalPeer with sessions, the part of a Cluster that owns the running
// memberlist and the advertised address.
type joinAdapter struct{ *sessions }

func (j joinAdapter) OthersAlive() int                { return j.othersAlive() }
func (j joinAdapter) IsSelf(addr netip.AddrPort) bool { return j.isSelf(addr) }
func (j joinAdapter) HasJoined() bool                 { return j.publisher.joined.Load() }
func (j joinAdapter) IsLeaving() bool                 { return j.isLeaving() }
func (j joinAdapter) RefreshAddress(seedChanged bool) { j.checkAddressBeforeJoin(seedChanged) }
func (j joinAdapter) Spawn(f func()) bool             { return j.spawn(f) }
func (j joinAdapter) Context() context.Context        { return j.port.Context() }
func (j joinAdapter) Logger() hclog.Logger            { return j.logger }

func (j joinAdapter) HasMemberAt(addr netip.AddrPort, state core.State) bool {
	return slices.ContainsFunc(j.view.Load().Members, func(m Member) bool {
		return m.Addr == addr && !m.Self && m.State == State(state.String())
	})
}

// VerifySameCluster fetches the member table from the address of a failed member, and checks that
// the peer answering there belongs to this cluster.
func (j joinAdapter) VerifySameCluster(t core.PushPull) error {
	state, err := j.port.Pull(t.Addr)
	if err != nil {
		return err
	}
	frame, _, err := wire.CutFrame(state)
	if err != nil || frame[0] != core.FrameTable {
		return join.ErrForeignCluster
	}
	table, err := core.ParseTable(frame[1:])
	related := false
	j.loop.exec(func(k *core.Core) { related = k.IsSameCluster(t.LostName, table.Records) })
	if !related {
		return cmp.Or(err, join.ErrForeignCluster)
	}
	return nil
}

// Exchange does a full state sync (memberlist's push/pull) with the peer at addr.
func (j joinAdapter) Exchange(addr netip.AddrPort) error {
	if own := j.advertised(); own.Addr().IsLoopback() && !addr.Addr().IsLoopback() {
		if j.chooser.Automatic() {
			return fmt.Errorf("this host has no route to %s yet", addr.Addr())
		}
		return fmt.Errorf("this peer advertises %s, which the peer at %s cannot reach: %s", own.Addr(), addr, j.addressFix())
	}
	a := j.port.NewJoinAttempt()
	defer a.Done()
	if _, err := j.session.Load().ml.Join([]string{a.Name + "/" + addr.String()}); err != nil {
		err = a.Explain(addr, err)
		if errors.Is(err, port.ErrRefused) && j.isOwnPortOnLoopback(addr) {
			return join.ErrSelf
		}
		return err
	}
	if stateSender(a.RemoteState()) == j.instance() {
		return join.ErrSelf
	}
	return nil
}

// isOwnPortOnLoopback reports whether addr is this peer's port at a loopback address, while its
// cluster is beyond loopback. Debian resolves the host's own name to 127.0.1.1, where a peer that
// is bound to one interface does not listen.
func (j joinAdapter) isOwnPortOnLoopback(addr netip.AddrPort) bool {
	own := j.advertised()
	return addr.Addr().IsLoopback() && !own.Addr().IsLoopback() && addr.Port() == own.Port()
}

// JoinOutcome is the result for one address given to Join.
type JoinOutcome struct {
	Addr string
	Err  error // nil if another peer answered
}

// Join exchanges member tables once with the peers at addrs, in parallel. Addresses have the same
// forms as Config.Seeds. Join may be called until Leave or Close. Addresses that do not answer
// are not retried, and this peer's own address yields an error. A long-running program should set
// Config.Seeds instead.
//
// When Join returns, the View has the members of each peer that answered. Of their tags and
// services it has the first 256 KiB; Stats.Joined tells when the rest has arrived.
func (c *Cluster) Join(ctx context.Context, addrs []string) []JoinOutcome {
	out := make([]JoinOutcome, len(addrs))
	var wg sync.WaitGroup
	for i, a := range addrs {
		out[i].Addr = a
		wg.Go(func() { out[i].Err = c.joiner.Join(ctx, a) })
	}
	wg.Wait()
	c.loop.exec(func(*core.Core) { c.publisher.publishNow() }) // runs after the queued tables
	return out
}
