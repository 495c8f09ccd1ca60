// Package lockinfo converts the lock state of package lockclient to the types of the HTTP API. It
// is shared by the agent and by the CLI commands that read Redis directly, and so is the way in which
// both wait for a lock. It also works out the state of Redis for every view that shows it.
package lockinfo

import (
	"cmp"
	"slices"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/lockclient"
)

// SlotsAdvice is the advice that is shown with a *lockclient.SlotsError.
const SlotsAdvice = "use the same number of slots everywhere; to change it, first stop all holders and waiters, or use another lock name"

// TrimOperation returns an error of lockclient without the name of the operation.
func TrimOperation(err error) error {
	if e, ok := err.(interface{ Cause() error }); ok {
		return e.Cause()
	}
	return err
}

// SharingOptions returns the options for a lock with this number of slots, or for a shared one.
// They are nil for an exclusive lock.
func SharingOptions(slots int, shared bool) []lockclient.Option {
	switch {
	case slots > 0:
		return []lockclient.Option{lockclient.Slots(slots), lockclient.Strict()}
	case shared:
		return []lockclient.Option{lockclient.Shared(), lockclient.Strict()}
	}
	return nil
}

// APILock converts the state of a lock to its API form, with the holders sorted by fence.
func APILock(info lockclient.Info) api.Lock {
	out := api.Lock{
		Name: info.Name, Fence: info.Fence, ExpiresInMS: info.ExpiresIn.Milliseconds(), TTLMS: info.TTL.Milliseconds(), Waiters: []api.LockWaiter{},
		Holders: []api.LockHold{}, Shared: info.Shared, Slots: info.Slots,
	}
	for _, h := range info.Holds {
		out.Holders = append(out.Holders, api.LockHold{
			LockHolder: *cmp.Or(APIHolder(h.Holder), &api.LockHolder{Via: api.ViaRedis}),
			Fence:      h.Fence, ExpiresInMS: h.ExpiresIn.Milliseconds(), TTLMS: h.TTL.Milliseconds(), Released: h.Released,
		})
	}
	slices.SortFunc(out.Holders, func(a, b api.LockHold) int { return cmp.Compare(a.Fence, b.Fence) })
	if info.Holder != nil {
		out.Holder = APIHolder(*info.Holder)
	}
	for _, w := range info.Waiters {
		out.Waiters = append(out.Waiters, api.LockWaiter{Node: w.Node, PID: w.PID, Command: w.Command, Role: api.Role(w.Role), Position: w.Position})
	}
	return out
}

// APIHolder converts a holder to its API form. It returns nil if h is unknown.
func APIHolder(h lockclient.Holder) *api.LockHolder {
	if h.Node == "" {
		return nil
	}
	out := &api.LockHolder{
		Node: h.Node, PID: h.PID, HostPID: h.HostPID, Command: h.Command, Role: api.Role(h.Role),
		Via: cmp.Or(api.Via(h.Via), api.ViaRedis), Finished: h.Finished,
	}
	if !h.Since.IsZero() {
		t := h.Since.UTC()
		out.Since = &t
	}
	return out
}

// DescribeHolder describes h for somebody who waits for its lock.
func DescribeHolder(h lockclient.Holder) string {
	if h.Finished {
		return h.String() + ", which has finished"
	}
	return h.String()
}
