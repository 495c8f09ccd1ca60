package probe

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/cluster/internal/core"
	"github.com/peerhq/peer/cluster/internal/text"
	"github.com/peerhq/peer/cluster/internal/wire"
)

// fakeHost is a Host that passes its frames to one other Prober.
type fakeHost struct {
	other *Prober
	noUDP bool
}

func (*fakeHost) Self() core.ID                             { return 1 }
func (*fakeHost) KeyFingerprint() string                    { return "key" }
func (*fakeHost) Lookup(core.ID) (Target, bool)             { return Target{}, true }
func (*fakeHost) Spawn(f func())                            { go f() }
func (*fakeHost) SpawnReply(f func())                       { f() }
func (*fakeHost) Logger() hclog.Logger                      { return hclog.NewNullLogger() }
func (e *fakeHost) SendStream(_ Target, frame []byte) error { return e.other.HandleFrame(frame) }

func (e *fakeHost) SendDatagram(_ Target, frame []byte) error {
	if e.noUDP {
		return errors.New("blocked")
	}
	return e.other.HandleFrame(frame)
}

func TestProbeTestsEachNetworkPathSeparately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here := &fakeHost{noUDP: true}
		there := &fakeHost{}
		there.other = New(here, Config{Now: time.Now})
		here.other = New(there, Config{Now: func() time.Time { return time.Now().Add(time.Minute) }})
		r := there.other.Probe(t.Context(), []Target{{}})[0]
		if !r.ToTCP || !r.FromTCP || r.ToUDP || !r.FromUDP || r.FullSizeUDP || r.ClockOffset != time.Minute || r.KeyFingerprint != "key" {
			t.Errorf("Probe() = %+v, want every path but outbound UDP working, and a clock offset of 1m", r)
		}
	})
}

func TestProbeRepliesCannotBeGuessed(t *testing.T) {
	pr := New(&fakeHost{}, Config{Now: time.Now})
	seen, _ := pr.pending.register(1) // the attacker is probed too, so it knows one ID
	_, replies := pr.pending.register(1)
	for i := range uint64(100) {
		_ = pr.HandleFrame(fmt.Appendf(nil, `q{"id":%d}`, i))
		_ = pr.HandleFrame(fmt.Appendf(nil, `q{"id":%d}`, seen+i))
	}
	if len(replies) > 0 {
		t.Error("a reply with a guessed ID was accepted")
	}
}

// FuzzReply sends arbitrary replies to a pending probe.
func FuzzReply(f *testing.F) {
	f.Add([]byte(`{"id":7,"way":"udp","back":"tcp","sent":1,"taken":2,"replied":3,"key":"0123456789abcdef","report":{}}`))
	f.Add([]byte(`{"id":7,"key":"\u001b[2J"}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		pr := New(&fakeHost{}, Config{Now: time.Now})
		replies := make(chan reply, 1)
		pr.pending.replies = map[uint64]chan reply{7: replies}
		if pr.HandleFrame(append([]byte{wire.FrameProbeReply}, b...)) != nil || len(replies) == 0 {
			return
		}
		var r Result
		r.addReply(<-replies)
		if r.KeyFingerprint != text.Safe(r.KeyFingerprint) || r.RTT < 0 {
			t.Errorf("a result with key %.100q and RTT %v, want a sanitized key and a non-negative RTT", r.KeyFingerprint, r.RTT)
		}
	})
}
