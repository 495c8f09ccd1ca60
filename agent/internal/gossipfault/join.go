// Package gossipfault interprets the errors of joins and the silence of members, so that the status, the metrics
// and the doctor agree. It does no I/O.
package gossipfault

import (
	"errors"
	"net"
	"strings"

	"github.com/peerhq/peer/agent/internal/text"
)

// FormatJoinError formats err, the error of an attempt to join the cluster through the member at addr, as
// one line that does not repeat addr.
func FormatJoinError(addr string, err error) string {
	if e, ok := err.(interface{ Dialled() string }); ok && e.Dialled() == addr {
		err = errors.Unwrap(err)
	}
	// The error itself rarely shows this mistake: most agents serve HTTP on loopback only.
	if strings.HasSuffix(addr, ":7980") && !IsGossipMismatch(err) {
		return text.OneLine(err) + "; 7980 is the default HTTP port, but joining needs the gossip port, 7946 by default"
	}
	return text.OneLine(err)
}

// FormatJoinErrorBrief is like FormatJoinError, but returns only a few words. It omits the advice
// that the full error text may contain.
func FormatJoinErrorBrief(addr string, err error) string {
	var brief interface{ Brief() string }
	if dns, ok := errors.AsType[*net.DNSError](err); ok {
		return dns.Err
	} else if errors.As(err, &brief) {
		return brief.Brief()
	}
	return FormatJoinError(addr, err)
}

// IsGossipMismatch reports whether a join failed because the remote cluster has a different gossip key
// or cluster label.
func IsGossipMismatch(err error) bool {
	var misfit interface{ IsMisfit() }
	return errors.As(err, &misfit)
}
