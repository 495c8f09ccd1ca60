// Package lockinfo converts the lock state of package lockclient to the types of the HTTP API, for
// the agent and for a command that reads Redis itself.
package lockinfo

import (
	"cmp"
	"slices"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/lockclient"
)

// SlotsFix is the advice that is shown with a *lockclient.SlotsError.
const SlotsFix = "ask for the same everywhere; to change it, first let all holders and waiters end, or use another name"

// Cause returns an error of lockclient without the name of the operation.
func Cause(err error) error {
	if e, ok := err.(interface{ Cause() error }); ok {
		return e.Cause()
	}
	return err
}

// Sharing returns the options for a lock with this number of slots, or for a shared one. They are
// nil for an exclusive lock.
func Sharing(slots int, shared bool) []lockclient.Option {
	switch {
	case slots > 0:
		return []lockclient.Option{lockclient.Slots(slots), lockclient.Strict()}
	case shared:
		return []lockclient.Option{lockclient.Shared(), lockclient.Strict()}
	}
	return nil
}

// Lock converts the state of a lock to its API form, with the holders sorted by fence.
func Lock(i lockclient.Info) api.Lock {
	out := api.Lock{
		Name: i.Name, Fence: i.Fence, ExpiresInMS: i.ExpiresIn.Milliseconds(), TTLMS: i.TTL.Milliseconds(), Waiters: []api.LockWaiter{},
		Holders: []api.LockHold{}, Shared: i.Shared, Slots: i.Slots,
	}
	for _, h := range i.Holds {
		out.Holders = append(out.Holders, api.LockHold{
			LockHolder: *cmp.Or(Holder(h.Holder), &api.LockHolder{Via: api.ViaRedis}),
			Fence:      h.Fence, ExpiresInMS: h.ExpiresIn.Milliseconds(), TTLMS: h.TTL.Milliseconds(),
		})
	}
	slices.SortFunc(out.Holders, func(a, b api.LockHold) int { return cmp.Compare(a.Fence, b.Fence) })
	if i.Holder != nil {
		out.Holder = Holder(*i.Holder)
	}
	for _, w := range i.Waiters {
		out.Waiters = append(out.Waiters, api.LockWaiter{Node: w.Node, PID: w.PID, Position: w.Position})
	}
	return out
}

// Holder converts a holder to its API form. It returns nil if h is unknown.
func Holder(h lockclient.Holder) *api.LockHolder {
	if h.Node == "" {
		return nil
	}
	out := &api.LockHolder{Node: h.Node, PID: h.PID, Command: h.Command, Via: cmp.Or(api.Via(h.Via), api.ViaRedis)}
	if !h.Since.IsZero() {
		t := h.Since.UTC()
		out.Since = &t
	}
	return out
}
