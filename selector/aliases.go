package selector

// ring.go and selector.go use older names for three types and one function. These aliases exist
// so that those two files compile unchanged. Other code uses the names on the right.
type (
	roster[T any] = peerSet[T]
	seat[T any]   = peerState[T]
	circle        = hashRing
)

// newRoster is the name by which selector.go calls newPeerSet.
func newRoster[T any](cfg Config[T]) *peerSet[T] { return newPeerSet(cfg) }
