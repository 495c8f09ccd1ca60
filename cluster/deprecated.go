package cluster

import "github.com/peerhq/peer/cluster/internal/address"

// DefaultPort is the gossip port, UDP and TCP.
//
// Deprecated: Leave the port out of an address, or use [DefaultBind].
const DefaultPort = address.DefaultPort

// DefaultLabel is the label of a cluster that names none.
//
// Deprecated: Leave Config.Label empty.
const DefaultLabel = defaultLabel

// ErrSealing is the former name of ErrSwitching.
//
// Deprecated: Use [ErrSwitching].
var ErrSealing = ErrSwitching

// ParseInstance is the inverse of Instance.String.
//
// Deprecated: Compare the strings, which sort as the instances do.
func ParseInstance(s string) (Instance, error) { return parseInstance(s) }
