package cluster

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/peerhq/peer/cluster/internal/core"
	"github.com/peerhq/peer/cluster/internal/wire"
)

// A member that starts before its network is up leaves behind a departed instance with a loopback
// address. Such an address causes a warning only if the instance is still alive.
func TestLoopbackAddressWarnsOnlyForLiveMembers(t *testing.T) {
	for state, warnings := range map[core.State]int{core.Alive: 1, core.Failed: 0, core.Left: 0} {
		c := newCluster(Config{}.withDefaults(), nil)
		c.session.Store(&session{addr: netip.MustParseAddrPort("10.0.0.1:7946")})
		rec := core.Record{Name: "late", State: state, Addr: netip.MustParseAddrPort("127.0.0.1:7946"), WireMin: wire.MinVersion, WireMax: wire.MaxVersion}
		if kept := c.receiver.filterUsable([]core.Record{rec}); len(kept) > 0 || len(c.receiver.addrWarnings) != warnings {
			t.Errorf("%v member on loopback: filterUsable kept %v and warned %v, want none kept and %d warnings", state, kept, c.receiver.addrWarnings, warnings)
		}
	}
}

func TestDefaultBindHintDoesNotMentionLoopback(t *testing.T) {
	for want, cfg := range map[string]Config{"Config.KeyFile": {}, "set Config.Bind": {Insecure: true}} {
		if got := cfg.withDefaults().loopbackFix(false); !strings.Contains(got, want) || strings.Contains(got, "loopback") {
			t.Errorf("loopbackFix() = %q, want it to contain %q and not mention loopback", got, want)
		}
	}
}
