package lockclient

import (
	"context"
	"strings"
	"time"

	"github.com/peerhq/peer/lockclient/internal/backend"
	"github.com/peerhq/peer/lockclient/internal/script"
)

const (
	// countTimeLimit bounds the counting of keys. It is enough for one or two million keys in a
	// nearby Redis.
	countTimeLimit = 3 * time.Second
	// fenceSample is how many fencing token counters are checked for an expiry, in one round trip.
	fenceSample = 200
)

// KeyCount counts the keys in the Redis database of the locks, by their purpose.
type KeyCount struct {
	Locks  int // keys that store the holders and waiters of locks
	Fences int // fencing token counters: one per lock name used in the last day
	Others int // keys of other programs, or with another prefix
	// PermanentFences is how many of Fences never expire, estimated from a sample. Clients of
	// v0.3.0 and earlier create counters without an expiry.
	PermanentFences int
	// Partial is true if there are more keys than could be counted in three seconds.
	Partial bool
}

// countKeys scans the database and counts its keys. It returns nil if the scan fails.
func (c *Client) countKeys(ctx context.Context) *KeyCount {
	hookPrefix, err := c.store.HookPrefix(ctx, c.cfg.Prefix)
	if err != nil {
		return nil
	}
	var count KeyCount
	var sample []backend.Command
	began := time.Now()
	for keys, err := range c.store.Scan(ctx, c.cfg.Prefix, "*", backend.ScanStep) {
		if err != nil {
			return nil
		}
		if time.Since(began) > countTimeLimit {
			count.Partial = true
			break
		}
		for _, key := range keys {
			key = strings.TrimPrefix(key, hookPrefix)
			switch {
			case script.IsHistoryKey(c.cfg.Prefix, key): // not counted: the history has at most five keys
			case key == script.TermKey(c.cfg.Prefix):
			case !strings.HasPrefix(key, c.cfg.Prefix+"{"):
				count.Others++
			case script.IsFenceKey(key):
				count.Fences++
				if len(sample) < fenceSample {
					sample = append(sample, backend.Command{Key: key, Args: []any{"pttl", key}, ReadOnly: true})
				}
			default:
				count.Locks++
			}
		}
	}
	if len(sample) > 0 {
		permanent := 0
		for _, r := range c.store.DoAll(ctx, sample) {
			if r.Value == int64(-1) {
				permanent++
			}
		}
		count.PermanentFences = int(int64(count.Fences) * int64(permanent) / int64(len(sample)))
	}
	return &count
}
