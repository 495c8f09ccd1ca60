package datadir

import (
	"flag"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/slow"
)

var update = flag.Bool("update", false, "write the golden files anew")

// The encoding must match the golden file. If the format changes, other versions must still be able
// to read it, and the package comment must describe the change.
func TestFormatMatchesGoldenFile(t *testing.T) {
	golden := filepath.Join("testdata", "members-v4.json")
	got, err := encode(sample())
	if err != nil {
		t.Fatal(err)
	}
	if *update {
		if err := os.WriteFile(golden, got, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(golden)
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != string(want) {
		t.Errorf("encode() =\n%swant\n%s", got, want)
	}
	if c, skipped, err := decode(want); err != nil || skipped != 0 || !reflect.DeepEqual(c, sample()) {
		t.Errorf("decode(golden file) = %+v, %d skipped, %v, want the sample contents", c, skipped, err)
	}
}

// A version 1 file is still readable, and its old timestamps do not count as absence.
func TestFormatReadsVersion1(t *testing.T) {
	data, err := os.ReadFile(filepath.Join("testdata", "members-v1.json"))
	if err != nil {
		t.Fatal(err)
	}
	want := sample()
	want.Prev = 0
	want.Addr = netip.AddrPort{}
	want.Host = Host{}
	for i := range want.Peers {
		want.Peers[i].Absent = 0
	}
	if c, skipped, err := decode(data); err != nil || skipped != 0 || !reflect.DeepEqual(c, want) {
		t.Errorf("decode() = %+v, %d skipped, %v\nwant %+v", c, skipped, err, want)
	}
}

func TestFormatReadsVersion2(t *testing.T) {
	data, err := os.ReadFile(filepath.Join("testdata", "members-v2.json"))
	if err != nil {
		t.Fatal(err)
	}
	want := sample()
	want.Addr = netip.AddrPort{}
	want.Host = Host{}
	if c, skipped, err := decode(data); err != nil || skipped != 0 || !reflect.DeepEqual(c, want) {
		t.Errorf("decode() = %+v, %d skipped, %v\nwant %+v", c, skipped, err, want)
	}
}

func TestFormatReadsVersion3(t *testing.T) {
	data, err := os.ReadFile(filepath.Join("testdata", "members-v3.json"))
	if err != nil {
		t.Fatal(err)
	}
	want := sample()
	want.Host = Host{}
	if c, skipped, err := decode(data); err != nil || skipped != 0 || !reflect.DeepEqual(c, want) {
		t.Errorf("decode() = %+v, %d skipped, %v\nwant %+v", c, skipped, err, want)
	}
}

// v0.10.0 is the first release that stores its host. A clone of that host must still be recognized.
func TestFormatReadsTheHostOfV0100(t *testing.T) {
	data, err := os.ReadFile("../../../testcluster/compat/testdata/v0.10.0/agent/data/members.json")
	if err != nil {
		t.Fatal(err)
	}
	c, _, err := decode(data)
	clone := Host{Name: "clone", Machine: "another"}
	if err != nil || c.Host.Name != "a" || !c.Host.Differs(clone) {
		t.Errorf("decode() has the host %+v, %v, want the name a and a machine", c.Host, err)
	}
}

// In a file from a newer version, unknown fields and an unparsable peer are skipped. The rest is
// loaded.
func TestFormatReadsANewerVersion(t *testing.T) {
	const payload = `{"self":"0123456789abcdef","prev":{"of":"another shape"},"addr":[],"host":7,"epoch":9,"peers":[
		{"name":"a","instance":"0123456789abcde0","addr":"10.0.0.1:7946","state":"resting","absent":60,"zone":"x"},
		{"name":"b","instance":"0123456789abcde1","addr":["10.0.0.2:7946","10.1.0.2:7946"]}
	]}`
	sum, err := checksum(9, []byte(payload))
	if err != nil {
		t.Fatal(err)
	}
	c, skipped, err := decode(fmt.Appendf(nil, `{"version":9,"checksum":%q,"payload":%s,"signed":true}`, sum, payload))
	want := Contents{Self: 0x0123456789abcdef, Peers: []Peer{
		{Name: "a", Instance: 0x0123456789abcde0, Addr: netip.MustParseAddrPort("10.0.0.1:7946"), State: "resting", Absent: time.Minute},
	}}
	if err != nil || skipped != 1 || !reflect.DeepEqual(c, want) {
		t.Errorf("decode() = %+v, %d skipped, %v\nwant %+v, 1 skipped", c, skipped, err, want)
	}
}

func TestLimitPeersDropsLongestAbsentPeersFirst(t *testing.T) {
	var peers []Peer
	add := func(n int, absent func(i int) time.Duration) {
		for i := range n {
			peers = append(peers, Peer{
				Name: fmt.Sprintf("n%05d", len(peers)), Instance: uint64(len(peers) + 1),
				Addr: netip.MustParseAddrPort("10.0.0.1:7946"), Absent: absent(i),
			})
		}
	}
	names := func(ps []Peer) []string {
		var out []string
		for _, p := range ps {
			out = append(out, p.Name)
		}
		slices.Sort(out)
		return out
	}

	add(1500, func(i int) time.Duration { return time.Duration(1500-i) * time.Minute }) // longest absence first
	add(3000, func(int) time.Duration { return 0 })
	before := slices.Clone(peers)
	got := names(LimitPeers(peers))
	want := names(peers[500:])
	if !slices.Equal(got, want) {
		t.Errorf("LimitPeers kept %d peers starting at %s, want %d starting at %s", len(got), got[0], len(want), want[0])
	}
	if !reflect.DeepEqual(peers, before) {
		t.Error("LimitPeers modified its argument")
	}

	peers = nil
	add(MaxAbsent, func(int) time.Duration { return time.Second })
	add(MaxPeers, func(int) time.Duration { return 0 })
	for _, p := range LimitPeers(peers) {
		if p.Absent > 0 {
			t.Fatalf("LimitPeers kept the absent peer %s in place of a present one", p.Name)
		}
	}
	if got := LimitPeers([]Peer{{Name: "no address", Instance: 1}}); len(got) != 0 {
		t.Errorf("LimitPeers(peer without an address) = %+v, want none", got)
	}
}

// A file with the maximum number of peers and the longest possible fields can be read back.
func TestLargestFileCanBeReadBack(t *testing.T) {
	slow.WithoutRace(t)
	var c Contents
	for i := range MaxPeers {
		c.Peers = append(c.Peers, Peer{
			Name: fmt.Sprintf("%s-%05d", strings.Repeat("n", maxNameBytes-6), i), Instance: 1e18 + uint64(i),
			Addr:  netip.MustParseAddrPort("[fe80:1111:2222:3333:4444:5555:6666:7777%" + strings.Repeat("w", maxZoneBytes) + "]:65535"),
			State: strings.Repeat("s", maxStateBytes),
		})
	}
	data, err := encode(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%d bytes for %d peers", len(data), MaxPeers)
	if len(data) > maxFileBytes {
		t.Errorf("encode() = %d bytes, want at most maxFileBytes", len(data))
	}
	if got, skipped, err := decode(data); err != nil || skipped != 0 || len(got.Peers) != MaxPeers {
		t.Errorf("decode() = %d peers, %d skipped, %v, want all %d", len(got.Peers), skipped, err, MaxPeers)
	}
}
