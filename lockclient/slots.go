package lockclient

import (
	"context"
	"time"

	"github.com/redis/go-redis/v9"
)

// go-redis reads the slots of a Cluster from one node after the other, in a random order. This
// file keeps a silent node from holding that up.

// Until the slots are known, another read begins every locateAgain, up to maxLocates for
// all callers together.
const (
	locateAgain = 200 * time.Millisecond
	maxLocates  = 20
)

// locateFirst returns the primary of key while the slots are not known, from whichever read
// succeeds first. Otherwise it returns the error of the read that began first, or ctx's cause.
func (c *Client) locateFirst(ctx context.Context, rdb *redis.ClusterClient, key string) (*redis.Client, error) {
	reads, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	found, failed := make(chan *redis.Client), make(chan error, 1)
	again := time.NewTicker(locateAgain)
	defer again.Stop()
	for i := 0; ctx.Err() == nil; i++ {
		if (i == 0 || c.located.Load() || c.locates.Add(1) <= maxLocates) && !c.background(func() {
			if node, err := rdb.MasterForKey(reads, key); err == nil {
				select {
				case found <- node:
				case <-reads.Done():
				}
			} else if i == 0 { // the others may fail only because they dial too often
				failed <- err
			}
		}) {
			return nil, ErrClosed
		}
		select {
		case node := <-found:
			return node, nil
		case err := <-failed:
			c.locates.Store(0)
			return nil, err
		case <-again.C:
		case <-ctx.Done():
		}
	}
	return nil, context.Cause(ctx)
}

// A slotsHook reads the slots through a client with a shorter timeout.
type slotsHook struct {
	quick *redis.Client
	dials *dialLimiter
}

// ProcessHook implements redis.Hook.
func (h slotsHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		if _, ok := cmd.(*redis.ClusterSlotsCmd); !ok {
			return next(ctx, cmd)
		}
		err := h.quick.Process(ctx, cmd)
		if err == nil {
			h.dials.answered()
		}
		return err
	}
}

// DialHook implements redis.Hook.
func (slotsHook) DialHook(next redis.DialHook) redis.DialHook { return next }

// ProcessPipelineHook implements redis.Hook.
func (slotsHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}
