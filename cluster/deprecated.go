package cluster

import "github.com/peerhq/peer/cluster/internal/address"

// DefaultPort is the gossip port, UDP and TCP.
//
// Deprecated: Leave the port out of an address, or use [DefaultBind].
const DefaultPort = address.DefaultPort

// DefaultLabel is the cluster label that is used if Config.Label is empty.
//
// Deprecated: Leave Config.Label empty.
const DefaultLabel = defaultLabel

// ErrSealing is the former name of ErrSwitching.
//
// Deprecated: Use [ErrSwitching].
var ErrSealing = ErrSwitching

// ParseInstance is the inverse of Instance.String.
//
// Deprecated: Compare the results of Instance.String, which sort in the order of the instances.
func ParseInstance(s string) (Instance, error) { return parseInstance(s) }
