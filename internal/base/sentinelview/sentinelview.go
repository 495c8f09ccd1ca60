// Package sentinelview holds what a Redis Sentinel reports, as plain values.
package sentinelview

import (
	"net"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A View is what one Sentinel knows of a primary.
type View struct {
	Primary     string // HOST:PORT; empty if the Sentinel has named none
	Unmonitored bool   // the Sentinel does not know the primary's name

	Master   Instance   // SENTINEL MASTER; nil if that is denied
	Others   []Instance // SENTINEL SENTINELS; nil if that is denied
	Replicas []Instance // SENTINEL REPLICAS; nil if that is denied
}

// An Instance is a Sentinel's description of a server or of another Sentinel.
type Instance map[string]string

// Addr returns the instance's address.
func (i Instance) Addr() string { return net.JoinHostPort(i["ip"], i["port"]) }

// Number returns the value of a numeric field, or 0.
func (i Instance) Number(field string) int {
	n, _ := strconv.Atoi(i[field])
	return n
}

// Millis returns the value of a field that counts milliseconds, or 0.
func (i Instance) Millis(field string) time.Duration {
	ms, _ := strconv.ParseInt(i[field], 10, 64)
	return time.Duration(ms) * time.Millisecond
}

// HasAnyFlag reports whether the instance has one of flags.
func (i Instance) HasAnyFlag(flags ...string) bool {
	return slices.ContainsFunc(strings.Split(i["flags"], ","), func(flag string) bool { return slices.Contains(flags, flag) })
}

// maxSilence is five of Sentinel's ping periods, after which it promotes no replica. It shows a dead
// instance long before down-after-milliseconds does.
const maxSilence = 5 * time.Second

// IsUp reports whether the describing Sentinel gets answers from the instance.
func (i Instance) IsUp() bool {
	return !i.HasAnyFlag("s_down", "o_down", "disconnected") && i.Millis("last-ok-ping-reply") <= maxSilence
}
