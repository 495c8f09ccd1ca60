package feed

import (
	"fmt"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/lockclient"
)

// FromLockEvent converts an event of the lock client, about a lock or about Redis, to an API
// event. node is the name of this member.
func FromLockEvent(e lockclient.Event, node string) api.Event {
	out := api.Event{Type: api.EventType(e.Type), At: e.At}
	switch e.Type {
	case lockclient.RedisUp:
		out.Text = "Redis is reachable"
		return out
	case lockclient.RedisDown:
		out.Text = "Redis is unavailable: " + e.Reason
		return out
	}
	out.Lock = &api.EventLock{Name: e.Name, Node: node, Fence: e.Fence}
	switch e.Type {
	case lockclient.LockAcquired:
		out.Text = fmt.Sprintf("%s acquired lock %s, fence %d", node, e.Name, e.Fence)
	case lockclient.LockReleased:
		out.Text = fmt.Sprintf("%s released lock %s", node, e.Name)
	case lockclient.LockLost:
		out.Text = fmt.Sprintf("%s lost lock %s: %s", node, e.Name, e.Reason)
		if e.Detail != "" {
			out.Text += ", after " + e.Detail
		}
	}
	return out
}
