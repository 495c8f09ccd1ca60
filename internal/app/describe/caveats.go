package describe

import (
	"strings"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/base/warning"
)

// noCaveat marks a warning that leaves the headline green.
const noCaveat = ""

// warningCaveats has a row for every warning of the status. A warning belongs in the headline if work,
// redundancy or exclusion is missing now. Advice on the setup and reports of past events do not.
var warningCaveats = map[string]string{
	warning.AddressUnreachable: "a member is unreachable",
	warning.Conflict:           "two members have the same name",
	warning.CutOff:             "no other member responds",
	warning.MajorityDiffers:    "members have different rules for locks",
	warning.MajorityTooLow:     "Redis has too many servers",
	warning.NoConnection:       "a member is unreachable",
	warning.NotHeard:           "heartbeats are being lost",
	warning.NotReturned:        "a stopped host has not returned",
	warning.OutOfRotation:      "this member is out of rotation",
	warning.PacketsLost:        "heartbeats are being lost",
	warning.RedisDiffers:       "members do not share their locks",
	warning.RedisNewPrimary:    "jobs and other locks with a long time to live are still paused",
	warning.RedisNoFailover:    "Redis may be unable to fail over",
	warning.RedisPassword:      "this host cannot log in to Redis",
	warning.RedisTLS:           "this host cannot log in to Redis",
	warning.RedisReplication:   "a Redis server is missing",
	warning.SeedsRefuseKey:     "there may be two clusters",
	warning.ServiceAddress:     "a service listens only on loopback",
	warning.ServicesDamaged:    "stored services were not restored",
	warning.Unwatched:          "Redis has lost the history of runs",

	warning.Advertise:         noCaveat,
	warning.DataDir:           noCaveat,
	warning.Dev:               noCaveat,
	warning.Expected:          noCaveat, // Status.Expected has the details
	warning.GossipMismatch:    noCaveat,
	warning.GossipSealing:     noCaveat,
	warning.GossipUnencrypted: noCaveat,
	warning.HTTPInsecure:      noCaveat,
	warning.KeyFile:           noCaveat,
	warning.LimitReached:      noCaveat,
	warning.LogDropped:        noCaveat,
	warning.NameCase:          noCaveat,
	warning.ReloadRefused:     noCaveat,
	warning.RestartDue:        noCaveat,
	warning.ServiceCase:       noCaveat,
	warning.ServiceClaimed:    noCaveat,
	warning.ServiceDuplicate:  noCaveat,
	warning.ServiceName:       noCaveat,
	warning.ServicesCopied:    noCaveat,
	warning.SocketClosed:      noCaveat,
	warning.Stalled:           noCaveat,
	warning.UDPBlocked:        noCaveat,
}

// NeedsAttention reports whether the warning with this code belongs in the headline.
func NeedsAttention(code string) bool { return warningCaveats[code] != noCaveat }

// Caveats summarises the problems that do not affect the verdict, or returns "".
func Caveats(s api.Status) string { return strings.Join(RankedCaveats(s), " and ") }
