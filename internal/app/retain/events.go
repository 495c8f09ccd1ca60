package retain

import "github.com/peerhq/peer/agent/api"

// A Class is a group of event types that compete for space only with one another.
type Class int

// Each source that can flood the agent with events has its own class.
const (
	Liveness     Class = iota // members and Redis come and go
	Updates                   // a service in a crash loop causes one every second
	UserEvents                // each member can send 32 a minute
	LostLocks                 // a Redis outage causes one for every held lock
	RoutineLocks              // a web application causes two for every request
	NumClasses
)

// ClassOf returns the class of e.
func ClassOf(e api.Event) Class {
	switch e.Type {
	case api.EventUpdated:
		return Updates
	case api.EventUser:
		return UserEvents
	case api.EventLockLost:
		return LostLocks
	case api.EventLockAcquired, api.EventLockReleased:
		return RoutineLocks
	}
	return Liveness
}
