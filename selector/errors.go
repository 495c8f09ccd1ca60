package selector

import (
	"errors"
	"fmt"
)

var (
	// ErrNoPeers means that there are no peers.
	ErrNoPeers = errors.New("selector: no peers")
	// ErrNoMatch means that there are peers, but none that may be picked. It is returned in a
	// *NoMatchError.
	ErrNoMatch = errors.New("selector: no peer matches")
	// ErrRejected is for [Selector.Report] and [Turn.Done]: the peer answered with an error
	// that may be the request's fault, such as "not found" or "too many requests". A rejection
	// does not count as a failure of the peer. But a peer that rejects more requests than others
	// is not preferred for its resulting low load or latency.
	ErrRejected = errors.New("selector: the peer rejected the request")
)

// NoMatchError says how many peers there are, and why none of them may be picked. It
// unwraps to ErrNoMatch.
type NoMatchError struct {
	Peers    int // number of all peers
	Matching int // number of peers that the filter and SelfRule allow; all were in Want.Exclude
}

func (e *NoMatchError) Error() string {
	if e.Matching > 0 {
		return fmt.Sprintf("%v: %d of %d would, and all of them are excluded", ErrNoMatch, e.Matching, e.Peers)
	}
	return fmt.Sprintf("%v: none of %d", ErrNoMatch, e.Peers)
}

func (e *NoMatchError) Unwrap() error { return ErrNoMatch }

// noPeerError returns the error for a pick that found no peer in r.
func (r *ring[T]) noPeerError() error {
	if r.totalPeers == 0 {
		return ErrNoPeers
	}
	return &NoMatchError{Peers: r.totalPeers, Matching: len(r.peers)}
}
