package balance

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/selector"
)

// Owner is a Config.Policy for a sharded service, whose instances are announced by the elected
// owners of the shards. It picks the owner of a key's shard ([api.ShardOf]), regardless of
// zones and failures, and never another peer. The key comes from [Watch.NextFor], [Watch.Take]
// or Transport.Key; picks without a key fail, and the Watch's own Selector has no peers.
//
// The view may be stale: only the owner's fencing token proves ownership.
const Owner selector.Policy = 1 << 8

// ErrNoOwner is in a *NoPeersError under the policy Owner if the shard of the key has no owner
// in rotation, as for a moment during a hand-over. Transport.Wait waits for one.
var ErrNoOwner = errors.New("no owner in rotation")

var errNoKey = errors.New("the policy Owner needs a key: use NextFor, Want.Key or Transport.Key")

// owners is an immutable table of the owners of all shards.
type owners struct {
	shards []*selector.Selector[*Peer] // by shard; each holds only the owner, nil without one
	err    error                       // why there are no shards
}

// newOwners builds the table from all instances of a service. peers are the instances in
// rotation.
func newOwners(instances []api.ServiceInstance, peers []*Peer) *owners {
	var first api.ServiceInstance
	for _, i := range instances {
		switch {
		case i.Shards == 0 || i.State != api.StateAlive:
		case first.Shards == 0:
			first = i
		case i.Shards != first.Shards || election(i.ID) != election(first.ID):
			return &owners{err: fmt.Errorf("%w: %s on %s is one of %d shards, and %s on %s one of %d; see `peer shards`",
				ErrNoOwner, first.ID, first.Node, first.Shards, i.ID, i.Node, i.Shards)}
		}
	}
	if first.Shards == 0 {
		return &owners{err: fmt.Errorf("%w: owners run `peer elect --shards K --service NAME`", ErrNoOwner)}
	}
	o := &owners{shards: make([]*selector.Selector[*Peer], first.Shards)}
	for _, p := range peers {
		n, err := strconv.Atoi(p.Meta["shard"])
		validShard := err == nil && 0 <= n && n < p.shards
		if validShard && p.shards == len(o.shards) {
			o.shards[n] = selector.New(selector.Config[*Peer]{ID: (*Peer).id, Cooldown: -1})
			o.shards[n].Set([]*Peer{p})
		}
	}
	return o
}

// election returns the name of the election from an instance ID of the form ELECTION/SHARD.
func election(id string) string { return id[:max(0, strings.LastIndexByte(id, '/'))] }

// selectorFor returns the selector whose only peer is the owner of key.
func (o *owners) selectorFor(key string) (*selector.Selector[*Peer], error) {
	switch {
	case key == "":
		return nil, errNoKey
	case o.err != nil:
		return nil, o.err
	}
	n := api.ShardOf(key, len(o.shards))
	if o.shards[n] == nil {
		return nil, fmt.Errorf("shard %d of %d has %w", n, len(o.shards), ErrNoOwner)
	}
	return o.shards[n], nil
}
