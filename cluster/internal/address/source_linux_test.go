package address

import (
	"net/netip"
	"os"
	"os/exec"
	"testing"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// withTemporaryAddress gives a new network namespace a lasting and a temporary address, waits until the
// kernel prefers the temporary one, and runs its arguments.
const withTemporaryAddress = `
	ip link add lan type veth peer name other
	echo 0 >/proc/sys/net/ipv6/conf/lan/accept_dad
	echo 2 >/proc/sys/net/ipv6/conf/lan/use_tempaddr
	ip link set other up; ip link set lan up
	ip addr add fd00::2/64 dev lan mngtmpaddr
	until ip route get fd00::1 | grep ' src fd00:' | grep -qv 'src fd00::2 '; do sleep 0.05; done
	exec "$@"`

func TestSourceAddressIsNotATemporaryOne(t *testing.T) {
	slow.Test(t)
	const inside = "PEER_TEST_IN_NAMESPACE"
	if os.Getenv(inside) != "" {
		if got := (localHost{}).SourceAddr(netip.MustParseAddr("fd00::1")); got.String() != "fd00::2" {
			t.Errorf("SourceAddr = %v, want the lasting address fd00::2", got)
		}
		return
	}
	if out, err := exec.Command("unshare", "--net", "ip", "link", "add", "type", "veth").CombinedOutput(); err != nil {
		testenv.Unavailable(t, "netns", "it needs root and ip: "+string(out))
	}
	cmd := exec.Command("timeout", "60", "unshare", "--net", "sh", "-ec", withTemporaryAddress, "sh", os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), inside+"=1")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}
