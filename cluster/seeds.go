package cluster

import (
	"fmt"
	"net/netip"
	"time"

	"github.com/peerhq/peer/cluster/internal/address"
)

// SeedStat is the state of one configured seed.
type SeedStat struct {
	Addr   string
	LastOK time.Time // when another peer last answered; zero if none has
	Err    error     // of the last attempt, nil if it succeeded
	Self   bool      // the last attempt reached only this peer
}

func (c *Cluster) seedStats() (out []SeedStat) {
	for _, s := range c.joiner.Seeds() {
		out = append(out, SeedStat(s))
	}
	return out
}

// keyRefusedWarning describes the seed addresses that refuse the gossip key. There is at least one.
func keyRefusedWarning(refusing []netip.AddrPort, accepting int) Warning {
	return Warning{
		Code: "seeds_refuse_key",
		Text: fmt.Sprintf("the gossip key is refused at %d of %d responding seed addresses, including %s: there may be two separate clusters",
			len(refusing), len(refusing)+accepting, refusing[0]),
		Fix: "restart the hosts that have an outdated key with the current key file, or remove another cluster's addresses from the seeds",
	}
}

// SetSeeds replaces Config.Seeds. New ones are tried at once. If a seed does not parse,
// it returns an error and changes nothing.
func (c *Cluster) SetSeeds(seeds []string) error {
	list, err := parseSeeds(seeds)
	if err != nil {
		return err
	}
	c.joiner.SetSeeds(list)
	return nil
}

func parseSeeds(seeds []string) ([]address.Seed, error) {
	var out []address.Seed
	for _, s := range seeds {
		p, err := address.ParseSeed(s, address.DefaultPort)
		if err != nil {
			return nil, err
		}
		out = append(out, p)
	}
	return out, nil
}
