package lockclient

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/lockclient/internal/conn"
)

// Info is the state of a lock in Redis.
type Info struct {
	Name      string
	Holder    *Holder       // nil if nobody holds it; if it is shared, the holder whose time ends first
	Holders   []Holder      // all holders
	Shared    bool          // the holders share it
	Fence     uint64        // of the last grant; 0 if there was none
	TTL       time.Duration // Holder's time to live
	ExpiresIn time.Duration // until Holder loses the lock, unless it renews it
	Waiters   []Waiter      // in the order of the queue
}

// A Waiter is a client in a lock's queue.
type Waiter struct {
	Node     string
	PID      int
	Command  string // without arguments
	Shared   bool   // it wants to share the lock
	Position int    // from 1
}

// Inspect returns the holders and waiters of the lock name. It is no error if there are
// none.
func (c *Client) Inspect(ctx context.Context, name string) (Info, error) {
	if err := checkName(name); err != nil {
		return Info{}, fmt.Errorf("inspect lock: %w", err)
	}
	info, err := c.inspect(ctx, name)
	if err != nil {
		return Info{}, fmt.Errorf("inspect lock %q: %w", name, err)
	}
	return info, nil
}

func (c *Client) inspect(ctx context.Context, name string) (Info, error) {
	k := lockKeys(c.cfg.Prefix, name)
	reply, _, err := c.call(ctx, 0, inspectScript, arguments(&k, 0))
	if err != nil {
		return Info{}, err
	}
	list, _ := reply.([]any)
	info, ok := decodeInfo(name, list)
	if !ok {
		return Info{}, errReply(inspectScript, reply)
	}
	return info, nil
}

func decodeInfo(name string, reply []any) (Info, bool) {
	if len(reply) < 2 || len(reply)%2 == 1 {
		return Info{}, false
	}
	fence, ok1 := reply[0].(string)
	holders, ok2 := reply[1].(int64)
	if !ok1 || !ok2 || holders < 0 || holders > int64(len(reply)/2-1) {
		return Info{}, false
	}
	info := Info{Name: name}
	info.Fence, _ = decodeFence(fence)
	if !info.addHolders(reply[2 : 2+2*holders]) {
		return Info{}, false
	}
	for pair := range slices.Chunk(reply[2+2*holders:], 2) {
		id, ok1 := pair[0].(string)
		record, ok2 := pair[1].(string)
		if !ok1 || !ok2 {
			return Info{}, false
		}
		if w, ok := decodeWaiter(id, record); ok {
			w.Position = len(info.Waiters) + 1
			info.Waiters = append(info.Waiters, w)
		}
	}
	return info, true
}

// addHolders adds the holders in pairs of value and PTTL. It returns false if the types
// are wrong.
func (i *Info) addHolders(pairs []any) bool {
	for pair := range slices.Chunk(pairs, 2) {
		s, ok1 := pair[0].(string)
		pttl, ok2 := pair[1].(int64)
		if !ok1 || !ok2 {
			return false
		}
		v, ok := decodeValue(s)
		if !ok {
			v.holder.Node = "another program"
		}
		if i.Holder == nil {
			i.Holder, i.TTL, i.ExpiresIn = &v.holder, v.ttl, max(remaining(pttl), 0)
		}
		i.Shared = v.shared
		i.Holders = append(i.Holders, v.holder)
	}
	return true
}

// List returns all locks that are held or waited for, sorted by name. It scans the keys
// of the whole Redis in steps, which blocks no other client, and reads 200 locks in each
// round trip.
func (c *Client) List(ctx context.Context) ([]Info, error) {
	infos, _, err := c.Page(ctx, "", math.MaxInt)
	return infos, err
}

// Page is List for at most limit names after the name after. next is the name to continue
// after, "" if there are no more.
func (c *Client) Page(ctx context.Context, after string, limit int) (infos []Info, next string, err error) {
	if limit < 1 {
		return nil, "", fmt.Errorf("list locks: limit %d: want at least 1", limit)
	}
	infos, _, err = detach(c, ctx, func(ctx context.Context) ([]Info, error) { return c.list(ctx, after, limit) })
	if err != nil {
		return nil, "", fmt.Errorf("list locks: %w", err)
	}
	if len(infos) > limit {
		infos = infos[:limit]
		next = infos[limit-1].Name
	}
	return slices.DeleteFunc(infos, func(i Info) bool { return i.Holder == nil && len(i.Waiters) == 0 }), next, nil
}

// list returns the locks after the name after, sorted by name: more than limit if there
// are more. Some may be no longer in use.
func (c *Client) list(ctx context.Context, after string, limit int) ([]Info, error) {
	var mu sync.Mutex
	var infos []Info
	each := func(ctx context.Context, node *redis.Client) error {
		found, err := c.listOn(ctx, c.serverOf(node).calls, after, limit)
		mu.Lock()
		defer mu.Unlock()
		infos = append(infos, found...)
		return err
	}
	var err error
	switch rdb := c.rdb.(type) {
	case *redis.Client:
		err = each(ctx, rdb)
	case *redis.ClusterClient:
		err = rdb.ForEachMaster(ctx, each)
	}
	err = explain(c.addr, err)
	c.noteReadResult(ctx, err)
	slices.SortFunc(infos, func(a, b Info) int { return strings.Compare(a.Name, b.Name) })
	return infos, err
}

// inspectBatch is how many locks are read together: five round trips for a thousand, and
// each occupies Redis only for a few milliseconds.
const inspectBatch = 200

// listOn is list for the server behind m. It scans the keys in steps.
func (c *Client) listOn(ctx context.Context, m *conn.Mux, after string, limit int) ([]Info, error) {
	pattern := globEscaper.Replace(c.cfg.Prefix) + "{*"
	names := map[string]bool{}
	for cursor := "0"; ; {
		reply, _, err := m.Do(ctx, 0, callPatience, []any{"scan", cursor, "match", pattern, "count", 1000})
		if err != nil {
			return nil, err
		}
		page, _ := reply.([]any)
		if len(page) != 2 {
			return nil, fmt.Errorf("decode the answer of SCAN: unexpected %q", reply)
		}
		keys, _ := page[1].([]any)
		for _, k := range keys {
			key, _ := k.(string)
			if name, ok := nameOf(c.cfg.Prefix, key); ok && name > after && !strings.HasSuffix(key, "}:f") {
				names[name] = true
			}
		}
		if cursor, _ = page[0].(string); cursor == "0" || cursor == "" {
			break
		}
	}
	sorted := slices.Sorted(maps.Keys(names))
	if len(sorted) > limit {
		sorted = sorted[:limit+1]
	}
	infos := make([]Info, 0, len(sorted))
	for part := range slices.Chunk(sorted, inspectBatch) {
		commands := make([][]any, len(part))
		for i, name := range part {
			k := lockKeys(c.cfg.Prefix, name)
			commands[i] = arguments(&k, 0)
			commands[i][1] = &inspectScript.hash
			if i == 0 {
				commands[i] = inspectScript.withSource(commands[i]) // after the first one the server knows the script
			}
		}
		for i, r := range m.DoAll(ctx, callPatience, commands) {
			info := Info{Name: part[i]}
			var u *UnavailableError
			switch err := explain(c.addr, r.Err); {
			case errors.As(err, &u) && u.Cause == CauseWrongType:
				info.addHolders([]any{"", int64(-1)}) // one of its keys has a value of another program
			case err != nil:
				return nil, err
			default:
				list, _ := r.Value.([]any)
				var ok bool
				if info, ok = decodeInfo(part[i], list); !ok {
					return nil, errReply(inspectScript, r.Value)
				}
			}
			infos = append(infos, info)
		}
	}
	return infos, nil
}

var globEscaper = strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`, `]`, `\]`)

// ForceRelease releases the lock name for all its holders, tells them, and calls the next
// waiter. It returns the released holders, or ErrNotHeld. A holder learns of it in one
// round trip if it is subscribed, which it is a tenth of a second after it got the lock;
// after DisableAutoRenew it may learn only with its next Renew. Until then only the fence
// protects what it writes.
//
// After an *UnavailableError the lock may have been released all the same, and have its next
// holder. Look with Inspect before you try again.
func (c *Client) ForceRelease(ctx context.Context, name string) (Info, error) {
	if err := checkName(name); err != nil {
		return Info{}, fmt.Errorf("release by force: %w", err)
	}
	k := lockKeys(c.cfg.Prefix, name)
	args := arguments(&k, 2)
	args[argOwn], args[argOwn+1] = c.publisher(&k)
	got, _, err := c.call(ctx, 0, forceScript, args)
	reply, _ := got.([]any)
	info := Info{Name: name}
	switch {
	case err != nil:
	case len(reply) == 0:
		err = ErrNotHeld
	case len(reply)%2 == 1 || !info.addHolders(reply):
		err = errReply(forceScript, reply)
	}
	if err != nil {
		return Info{}, fmt.Errorf("release lock %q by force: %w", name, err)
	}
	v, _ := decodeValue(reply[0].(string))
	info.Fence = v.fence
	return info, nil
}
