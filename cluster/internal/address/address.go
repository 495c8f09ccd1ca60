// Package address determines a peer's bind address, its advertised address, and the addresses of
// its seeds.
//
// ParseBind, SplitAdvertise and ParseSeed parse settings without DNS. A Chooser chooses the
// address to advertise, repeatedly for the life of the peer, because addresses, routes and names
// can appear, change or disappear after the start. A Seed is resolved anew each time. CheckAnnounced
// checks the address that another peer announces. JoinErrors combines many errors into a short one.
//
// A wrong setting is an error that says how to fix it. A host with unusual or missing addresses
// still gets an address, with a warning. No error has more than one line. The package does not know
// whether an address can be reached: except for DNS it opens no connection and sends no packet.
//
// No goroutine outlives a call. All functions are safe for concurrent use; a Chooser is
// not.
package address

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/peerhq/peer/internal/base/naming"
)

// DefaultPort is the gossip port, UDP and TCP.
const DefaultPort = 7946

// UnresolvedError means that a setting is valid but does not resolve to an address yet, as happens
// at boot before the network is up. A later attempt may succeed.
type UnresolvedError struct{ error }

func (e UnresolvedError) Unwrap() error { return e.error }

// IsMissing reports whether err wraps an UnresolvedError: the address is missing for now.
func IsMissing(err error) bool { return errors.As(err, new(UnresolvedError)) }

// CheckAnnounced returns an error if the address that another peer announces cannot be dialled by a
// peer that advertises own. A loopback address reaches only its own host, so it is accepted only if
// own is a loopback address too.
func CheckAnnounced(announced, own netip.AddrPort) error {
	ip := announced.Addr().Unmap()
	switch {
	case !announced.IsValid() || ip.IsUnspecified() || ip.IsMulticast():
		return fmt.Errorf("%s is not a host address: start that peer with %s ADDR, an address that other hosts can reach", announced, naming.Advertise())
	case announced.Port() == 0:
		return fmt.Errorf("%s has no port: start that peer with %s ADDR:PORT", announced, naming.Advertise())
	case isLinkLocal6(ip) || ip.Zone() != "":
		return fmt.Errorf(
			"%s is a link-local address, which is valid only on one network link: start that peer with %s ADDR, an address that other hosts can reach",
			announced, naming.Advertise())
	case ip.IsLoopback() && !own.Addr().Unmap().IsLoopback():
		return fmt.Errorf("%s is a loopback address, which other hosts cannot reach: start that peer with %s ADDR, an address that other hosts can reach",
			announced, naming.Advertise())
	}
	return nil
}
