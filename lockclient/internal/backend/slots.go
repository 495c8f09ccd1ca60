package backend

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	// slotsTimeout is how long a node of a Cluster may be silent when it is asked for the slots.
	slotsTimeout = time.Second
	// hedgeDelay is how long a node may be silent before another node is asked too.
	hedgeDelay = 200 * time.Millisecond
	// maxKnownNodesQueried is how many previously seen nodes are asked after the seeds (the URL's
	// addresses).
	maxKnownNodesQueried = 3
)

// newClusterClient returns a Cluster client that reads the slots with hedged requests, so that a
// silent node does not block it.
func (b *Backend) newClusterClient(opt *redis.UniversalOptions) *redis.ClusterClient {
	cluster := opt.Cluster()
	cluster.DisableRoutingPolicies = true // they ask random nodes for COMMAND
	rdb := redis.NewClusterClient(cluster)
	known := new(atomic.Pointer[[]string])
	known.Store(new([]string))
	rdb.OnNewNode(func(node *redis.Client) { node.AddHook(slotsHook{b, opt, node.WithTimeout(slotsTimeout), known}) })
	return rdb
}

// A slotsHook answers CLUSTER SLOTS with the reply of the fastest node. By itself go-redis queries
// the known nodes one by one, and the seeds only after all of those have failed. That is too slow
// if every node has a new address, and only a seed's DNS name still leads to the Cluster.
//
// Since v9.24, go-redis tries CLUSTER SHARDS first. The hook answers that from CLUSTER SLOTS too,
// because the documented ACL does not allow CLUSTER SHARDS. Refusing the command would not do:
// go-redis would then report the refusal in place of any error from CLUSTER SLOTS.
type slotsHook struct {
	b     *Backend
	opt   *redis.UniversalOptions
	node  *redis.Client
	known *atomic.Pointer[[]string] // the addresses in the last answer
}

// ProcessHook implements redis.Hook.
func (h slotsHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		switch cmd := cmd.(type) {
		case *redis.ClusterSlotsCmd:
			slots, err := h.load()
			cmd.SetVal(slots)
			return err
		case *redis.ClusterShardsCmd:
			slots, err := h.load()
			cmd.SetVal(shardsOf(slots))
			if _, ok := errors.AsType[*dialError](err); ok {
				// Unless it sees a net.Error, go-redis dials the node again for CLUSTER SLOTS.
				return &net.OpError{Op: "dial", Err: err}
			}
			return err
		}
		return next(ctx, cmd)
	}
}

// load reads the slots, and remembers their nodes for the next time.
func (h slotsHook) load() ([]redis.ClusterSlot, error) {
	slots, err := h.readHedged()
	if err != nil {
		return nil, err
	}
	var addrs []string
	for _, slot := range slots {
		for _, n := range slot.Nodes {
			addrs = append(addrs, n.Addr)
		}
	}
	h.known.Store(&addrs)
	h.b.dialer.limiter.reset()
	return slots, nil
}

// shardsOf converts slots to a reply to CLUSTER SHARDS, with one shard for each range. Every node
// is reported as online, so that a call to a dead node fails with its address and the cause.
func shardsOf(slots []redis.ClusterSlot) []redis.ClusterShard {
	var shards []redis.ClusterShard
	for _, slot := range slots {
		shard := redis.ClusterShard{Slots: []redis.SlotRange{{Start: int64(slot.Start), End: int64(slot.End)}}}
		for i, n := range slot.Nodes {
			host, port, _ := net.SplitHostPort(n.Addr)
			node := redis.Node{Endpoint: host, Role: "replica", Health: "online"}
			node.Port, _ = strconv.ParseInt(port, 10, 64)
			if i == 0 {
				node.Role = "master"
			}
			shard.Nodes = append(shard.Nodes, node)
		}
		shards = append(shards, shard)
	}
	return shards
}

// readHedged asks the hook's node for the slots and, after each failure or hedgeDelay, also a seed
// or a known node. It returns the first answer, or else the error of the hook's node.
func (h slotsHook) readHedged() ([]redis.ClusterSlot, error) {
	others := slices.Clone(h.opt.Addrs)
	known := *h.known.Load()
	for i := 0; len(known) > 0 && i < maxKnownNodesQueried; i++ {
		others = append(others, known[rand.IntN(len(known))])
	}
	ctx, cancel := context.WithCancel(h.b.lifetime)
	defer cancel()
	answers := make(chan *redis.ClusterSlotsCmd, 1+len(others))
	own := redis.NewClusterSlotsCmd(ctx)
	h.b.tasks.Go(func() { answers <- readSlots(h.b.lifetime, h.node, own) })
	for pending := 1; pending > 0; {
		var next <-chan time.Time
		if len(others) > 0 {
			next = time.After(max(hedgeDelay, 2*time.Duration(h.b.lastRoundTrip.Load())))
		}
		select {
		case <-ctx.Done():
			return nil, ErrClosed
		case <-next:
		case a := <-answers:
			_, replied := errorReply(a.Err())
			ownNodeRefused := replied && a == own
			if a.Err() == nil || ownNodeRefused {
				return a.Result()
			}
			pending--
		}
		if len(others) > 0 {
			addr := others[0]
			others = others[1:]
			pending++
			h.b.tasks.Go(func() { answers <- h.querySlots(ctx, addr) })
		}
	}
	return nil, own.Err()
}

// querySlots asks addr for the slots, over a new connection.
func (h slotsHook) querySlots(ctx context.Context, addr string) *redis.ClusterSlotsCmd {
	opt := h.opt.Simple()
	opt.Addr = addr
	opt.ReadTimeout = slotsTimeout
	opt.MaintNotificationsConfig = noNotifications()
	rdb := redis.NewClient(opt)
	defer rdb.Close()
	return readSlots(ctx, rdb, redis.NewClusterSlotsCmd(ctx))
}

// readSlots sets result to the slots and their nodes as rdb knows them. It parses the reply itself,
// because go-redis cannot parse a node without a host. A Cluster behind a load balancer omits the
// host, which then stands for the host that was queried.
func readSlots(ctx context.Context, rdb *redis.Client, result *redis.ClusterSlotsCmd) *redis.ClusterSlotsCmd {
	ranges, err := rdb.Do(ctx, "cluster", "slots").Slice()
	asked, _, _ := net.SplitHostPort(rdb.Options().Addr)
	result.SetVal(parseSlots(ranges, asked))
	result.SetErr(err)
	return result
}

// parseSlots converts the reply to CLUSTER SLOTS. A node without a host gets the host asked.
func parseSlots(ranges []any, asked string) []redis.ClusterSlot {
	var slots []redis.ClusterSlot
	for _, r := range ranges {
		fields, _ := r.([]any)
		if len(fields) < 3 {
			continue
		}
		start, _ := fields[0].(int64)
		end, _ := fields[1].(int64)
		slot := redis.ClusterSlot{Start: int(start), End: int(end)}
		for _, n := range fields[2:] {
			if node, _ := n.([]any); len(node) >= 2 {
				host, _ := node[0].(string)
				slot.Nodes = append(slot.Nodes, redis.ClusterNode{Addr: net.JoinHostPort(cmp.Or(strings.TrimPrefix(host, "?"), asked), fmt.Sprint(node[1]))})
			}
		}
		slots = append(slots, slot)
	}
	return slots
}

// DialHook implements redis.Hook.
func (slotsHook) DialHook(next redis.DialHook) redis.DialHook { return next }

// ProcessPipelineHook implements redis.Hook.
func (slotsHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}
