package balance

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/selector"
)

// Owner is a Config.Policy for a sharded service. Each shard has an elected owner, which
// registers itself as an instance of the service. The policy picks the owner of a key's shard
// ([api.ShardOf]), regardless of zones and failures, and never another peer. The key comes from
// [Watch.NextFor], [Watch.Take] or Transport.Key; picks without a key fail, and the Watch's own
// Selector has no peers.
//
// The Watch's list of owners may be stale, so the picked peer may just have lost the shard.
// Only the fencing token from the election proves ownership.
const Owner selector.Policy = 1 << 8

// ErrNoOwner means that the key's shard has no owner that may be picked, for example during a
// hand-over. It is wrapped in a *NoPeersError. A Transport waits for an owner for up to
// Transport.Wait.
var ErrNoOwner = errors.New("no owner in rotation")

var errNoKey = errors.New("the policy Owner needs a key: use NextFor, Want.Key or Transport.Key")

// owners is an immutable table of the owners of all shards.
type owners struct {
	shards []*selector.Selector[*Peer] // one selector per shard, holding only its owner; nil if unowned
	err    error                       // set if the service is not sharded, or not consistently
}

// newOwners builds the table from all instances of a service. peers are the instances that
// may be picked. All live owners must agree on the election and the number of shards.
func newOwners(instances []api.ServiceInstance, peers []*Peer) *owners {
	var first api.ServiceInstance
	for _, inst := range instances {
		serving := inst.State == api.StateAlive || inst.Eligible // as on a damped host
		switch {
		case inst.Shards == 0 || !serving:
		case first.Shards == 0:
			first = inst
		case inst.Shards != first.Shards || electionName(inst.ID) != electionName(first.ID):
			return &owners{err: fmt.Errorf("%w: %s on %s is one of %d shards, and %s on %s one of %d; see `peer shards`",
				ErrNoOwner, first.ID, first.Node, first.Shards, inst.ID, inst.Node, inst.Shards)}
		}
	}
	if first.Shards == 0 {
		return &owners{err: fmt.Errorf("%w: start an owner with `peer elect --shards K --service NAME`", ErrNoOwner)}
	}
	o := &owners{shards: make([]*selector.Selector[*Peer], first.Shards)}
	for _, p := range peers {
		shard, err := strconv.Atoi(p.Meta["shard"])
		validShard := err == nil && 0 <= shard && shard < p.shards
		if validShard && p.shards == len(o.shards) {
			o.shards[shard] = selector.New(selector.Config[*Peer]{ID: (*Peer).id, Cooldown: -1})
			o.shards[shard].Set([]*Peer{p})
		}
	}
	return o
}

// electionName returns the name of the election from an instance ID of the form ELECTION/SHARD.
func electionName(id string) string { return id[:max(0, strings.LastIndexByte(id, '/'))] }

// selectorFor returns the selector whose only peer is the owner of key.
func (o *owners) selectorFor(key string) (*selector.Selector[*Peer], error) {
	switch {
	case key == "":
		return nil, errNoKey
	case o.err != nil:
		return nil, o.err
	}
	shard := api.ShardOf(key, len(o.shards))
	if o.shards[shard] == nil {
		return nil, fmt.Errorf("shard %d of %d has %w", shard, len(o.shards), ErrNoOwner)
	}
	return o.shards[shard], nil
}
