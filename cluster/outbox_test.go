package cluster

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/peerhq/peer/cluster/internal/core"
)

// Gossip queued for the same member is packed into as few datagrams as possible.
func TestPackMergesGossipForEachRecipient(t *testing.T) {
	sender := core.ID(1)
	frame := func(name string) []byte {
		rec := core.Record{ID: 7, Name: name, Addr: testAddr(1), Incarnation: 1, State: core.Failed}
		return core.AppendRecords(nil, core.FrameGossip, sender, []core.Record{rec})
	}
	to := func(names ...string) (out []destination) {
		for _, n := range names {
			out = append(out, destination{name: n})
		}
		return out
	}
	batch := []message{
		{to("x", "y"), frame("a")},
		{to("x"), core.Vote{About: 1}.Append(nil)},
		{to("y", "z"), frame("b")},
		{to("x", "y"), frame("c")},
	}
	for range 20 {
		batch = append(batch, message{to("long"), frame(strings.Repeat("d", core.MaxName))})
	}
	sender = 2 // this peer has another address now
	batch = append(batch, message{to("z"), frame("e")})
	var got []string
	records := 0
	for _, d := range pack(batch) {
		switch {
		case d.frame[0] == core.FrameVote:
			got = append(got, d.to.name+" vote")
			continue
		case len(d.frame) > maxGossipFrameBytes:
			t.Errorf("pack built a datagram of %d bytes, want at most %d", len(d.frame), maxGossipFrameBytes)
		}
		n, err := core.ParseGossip(d.frame[1:])
		if err != nil || (n.From != 1 && n.Records[0].Name != "e") {
			t.Fatalf("ParseGossip(packed frame) = %+v, %v, want the original sender", n, err)
		}
		if d.to.name == "long" {
			records += len(n.Records)
			continue
		}
		var line strings.Builder
		line.WriteString(d.to.name)
		for _, r := range n.Records {
			line.WriteString(fmt.Sprint(" ", r.Name))
		}
		got = append(got, line.String())
	}
	if want := []string{"x a c", "y a b c", "x vote", "z b", "z e"}; !reflect.DeepEqual(got, want) {
		t.Errorf("pack() = %q, want %q", got, want)
	}
	if records != 20 {
		t.Errorf("pack() kept %d of 20 long records, want all", records)
	}
}
