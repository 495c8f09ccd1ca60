package lockclient

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/peerhq/peer/internal/base/private"
	"github.com/peerhq/peer/internal/base/retry"
	"github.com/peerhq/peer/lockclient/internal/script"
)

// ErrSuspended is the cause with which the context of an Elect's leader ends after `peer suspend`.
var ErrSuspended = errors.New("the election is suspended")

// A suspensionMemory has the newest record that a client has seen for each name. Each read puts back what Redis
// has lost, so a suspension ends only by a newer record or by its time, never by its absence.
type suspensionMemory struct {
	mu      sync.Mutex
	records map[string]private.Suspension
}

// merge adds the records that are newer than the remembered ones.
func (m *suspensionMemory) merge(records []private.Suspension) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.records == nil {
		m.records = map[string]private.Suspension{}
	}
	for _, r := range records {
		newest := m.records[r.Name]
		skipped := slices.MaxFunc([]time.Time{r.Skipped, newest.Skipped}, time.Time.Compare)
		if r.Stamp > newest.Stamp {
			newest = r
		}
		newest.Skipped = skipped
		m.records[r.Name] = newest
	}
}

// get returns the record of name, or all records in the order of their names if name is empty. It first drops those
// that have expired at the time now.
func (m *suspensionMemory) get(name string, now time.Time) (records []private.Suspension) {
	m.mu.Lock()
	defer m.mu.Unlock()
	names := []string{name}
	if name == "" {
		names = slices.Sorted(maps.Keys(m.records))
	}
	for _, name := range names {
		if r, ok := m.records[name]; ok && dropTime(r) > now.UnixMilli() {
			records = append(records, r)
		} else {
			delete(m.records, name)
		}
	}
	return records
}

// dropTime returns when s is no longer needed, in Unix milliseconds.
func dropTime(s private.Suspension) int64 {
	const never = 1 << 52 // exact in the floating-point numbers of Lua and of a sorted set
	if s.Until.IsZero() {
		return never
	}
	return s.Until.Add(private.SuspensionRetention).UnixMilli()
}

// RememberSuspensions adds records from an earlier run of this program to those that c puts back into Redis.
func (privateCalls) RememberSuspensions(c *Client, records []private.Suspension) {
	c.suspensions.merge(records)
}

// Suspensions returns the records of all names, including those that have ended, and the time by the Redis server's
// clock.
func (privateCalls) Suspensions(ctx context.Context, c *Client) ([]private.Suspension, time.Time, error) {
	return c.readSuspensions(ctx, "")
}

// Suspension is Suspensions for one name. The record is zero if there is none.
func (privateCalls) Suspension(ctx context.Context, c *Client, name string) (private.Suspension, time.Time, error) {
	if err := checkName(name); err != nil {
		return private.Suspension{}, time.Time{}, err
	}
	records, now, err := c.readSuspensions(ctx, name)
	if u, ok := errors.AsType[*UnavailableError](err); ok && u.Cause == CausePermission {
		err = nil // an ACL that allows only locks must not stop the work
	}
	if len(records) == 0 {
		return private.Suspension{}, now, err
	}
	return records[0], now, err
}

// StoreSuspension writes s unless Redis has a newer record, and waits until a majority of the servers has it.
func (privateCalls) StoreSuspension(ctx context.Context, c *Client, s private.Suspension) error {
	r := c.runConfirmed(ctx, c.suspensionsCall(s.Name, []private.Suspension{s}), c.servers.within(maxReplicaWait))
	if r.Err != nil {
		return r.Err
	}
	c.suspensions.merge([]private.Suspension{s})
	return c.checkConfirmed(r)
}

// RecordSkip notes that the suspension of name has just made a start of that job skip.
func (privateCalls) RecordSkip(ctx context.Context, c *Client, name string) error {
	if err := checkName(name); err != nil {
		return err
	}
	_, err := c.evalStrings(ctx, script.Skip(c.cfg.Prefix, name))
	return err
}

func (c *Client) suspensionsCall(name string, toStore []private.Suspension) script.Call {
	var records []script.SuspensionRecord
	for _, s := range toStore {
		text, _ := json.Marshal(s) // fails only for a year above 9999
		records = append(records, script.SuspensionRecord{Name: s.Name, Stamp: s.Stamp, DropAt: dropTime(s), Text: string(text)})
	}
	return script.Suspensions(c.cfg.Prefix, name, records)
}

// readSuspensions returns the records that name selects, as in suspensionMemory.get.
func (c *Client) readSuspensions(ctx context.Context, name string) ([]private.Suspension, time.Time, error) {
	texts, err := c.evalStrings(ctx, c.suspensionsCall(name, nil))
	if err != nil || len(texts) == 0 {
		return nil, time.Time{}, err
	}
	now := script.DecodeTime(texts[0])
	var stored []private.Suspension
	stamps := map[string]int64{}
	for fields := range slices.Chunk(texts[1:], 2) {
		var s private.Suspension
		if len(fields) == 2 && json.Unmarshal([]byte(fields[0]), &s) == nil {
			s.Skipped = script.DecodeTime(fields[1])
			stored = append(stored, s)
			stamps[s.Name] = s.Stamp
		}
	}
	c.suspensions.merge(stored)
	records := c.suspensions.get(name, now)
	lost := slices.DeleteFunc(slices.Clone(records), func(s private.Suspension) bool { return s.Stamp == stamps[s.Name] })
	if len(lost) > 0 {
		_, _ = c.evalStrings(ctx, c.suspensionsCall(lost[0].Name, lost)) // the next read tries again
	}
	return records, now, nil
}

func (c *Client) isSuspended(ctx context.Context, name string) (bool, error) {
	s, now, err := privateCalls{}.Suspension(ctx, c, name)
	return s.InForce(now), err
}

// awaitSuspension returns true once the state of name is the wanted one, and false when ctx ends or the client closes.
func (c *Client) awaitSuspension(ctx context.Context, name string, wanted bool) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.store.lifetime, cancel)()
	for retry.Sleep(ctx, private.SuspensionPoll) {
		if suspended, err := c.isSuspended(ctx, name); err == nil && suspended == wanted {
			return true
		}
	}
	return false
}

// acquireUnlessSuspended is Acquire, but waits for as long as name is suspended. The read follows the grant, so
// whoever has stored a suspension and then finds the lock free knows that no leader will start.
func (c *Client) acquireUnlessSuspended(ctx context.Context, name string, opts []Option) (*Lock, error) {
	for {
		l, err := c.Acquire(ctx, name, opts...)
		if err != nil {
			return nil, err
		}
		suspended, err := c.isSuspended(ctx, name)
		if err == nil && !suspended {
			return l, nil
		}
		_ = l.Release(ctx) // if that fails, the lock expires
		if err != nil {
			return nil, err
		}
		c.cfg.Logger.Info("the election is suspended; waiting until it is resumed", "lock", name)
		if !c.awaitSuspension(ctx, name, false) {
			return nil, cmp.Or(context.Cause(ctx), ErrClosed)
		}
	}
}

// untilSuspended returns a context that also ends, with ErrSuspended, when name is suspended. The caller must call stop.
func (c *Client) untilSuspended(ctx context.Context, name string) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		if c.awaitSuspension(ctx, name, true) {
			cancel(ErrSuspended)
		}
	})
	return ctx, func() {
		cancel(nil)
		watcher.Wait()
	}
}
