package join

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/cluster/internal/address"
	"github.com/peerhq/peer/cluster/internal/core"
	"github.com/peerhq/peer/cluster/internal/port"
)

var (
	seedAddr  = netip.MustParseAddrPort("10.0.0.1:7946")
	otherAddr = netip.MustParseAddrPort("10.0.0.2:7946")
)

// fakeHost is a member of a four-member cluster. Every table exchange succeeds, and every lost
// member's address is now used by an unrelated peer.
type fakeHost struct {
	wg sync.WaitGroup

	mu        sync.Mutex
	exchanged []netip.AddrPort
}

func (*fakeHost) OthersAlive() int                            { return 3 }
func (*fakeHost) HasMemberAt(netip.AddrPort, core.State) bool { return false }
func (*fakeHost) IsSelf(netip.AddrPort) bool                  { return false }
func (*fakeHost) HasJoined() bool                             { return true }
func (*fakeHost) IsLeaving() bool                             { return false }
func (*fakeHost) RefreshAddress(bool)                         {}
func (*fakeHost) VerifySameCluster(core.PushPull) error       { return ErrForeignCluster }
func (*fakeHost) Context() context.Context                    { return context.Background() }
func (*fakeHost) Logger() hclog.Logger                        { return hclog.NewNullLogger() }

func (h *fakeHost) Spawn(f func()) bool {
	h.wg.Go(f)
	return true
}

func (h *fakeHost) Exchange(addr netip.AddrPort) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.exchanged = append(h.exchanged, addr)
	return nil
}

// after waits for d, and returns the exchanges since the last call.
func (h *fakeHost) after(d time.Duration) []netip.AddrPort {
	time.Sleep(d)
	synctest.Wait()
	h.mu.Lock()
	defer h.mu.Unlock()
	out := h.exchanged
	h.exchanged = nil
	return out
}

func TestJoinedSeedIsRecheckedOnlyWhenNeeded(t *testing.T) {
	lost := func(addr netip.AddrPort) func(*Joiner) {
		return func(j *Joiner) { j.ContactAsync(core.PushPull{Addr: addr, LostName: "a"}) }
	}
	for _, tt := range []struct {
		why   string
		do    func(*Joiner)
		wait  time.Duration
		tried bool
	}{
		{"after seedRecheck", func(*Joiner) {}, seedRecheckInterval * 5 / 4, true},
		{"an unrelated peer has its address", lost(seedAddr), 0, true},
		{"an unrelated peer has another address", lost(otherAddr), 20 * time.Second, false},
		{"its member has left", func(j *Joiner) { j.MemberLeft(seedAddr) }, 3 * time.Second, true},
		{"its member has just left", func(j *Joiner) { j.MemberLeft(seedAddr) }, 900 * time.Millisecond, false},
		{"another member has left", func(j *Joiner) { j.MemberLeft(otherAddr) }, 20 * time.Second, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			seed, err := address.ParseSeed(seedAddr.String(), address.DefaultPort)
			if err != nil {
				t.Fatal(err)
			}
			h := &fakeHost{}
			closing := make(chan struct{})
			defer h.wg.Wait()
			defer close(closing)
			j := New(h, Config{Seeds: []address.Seed{seed}, Now: time.Now, Closing: closing, ErrClosed: errors.New("closed")})
			h.Spawn(j.RunSeedLoop)
			if got := h.after(0); len(got) != 1 {
				t.Fatalf("table exchanges at startup = %v, want exactly one", got)
			}
			tt.do(j)
			var want []netip.AddrPort
			if tt.tried {
				want = append(want, seedAddr)
			}
			if got := h.after(tt.wait); !slices.Equal(got, want) {
				t.Errorf("%s: table exchanges = %v, want %v", tt.why, got, want)
			}
		})
	}
}

// A seed name resolves to two addresses. The first is this peer itself, and the second fails with
// err. Each row gives the error that should be reported.
func TestSeedThatAlsoResolvesToSelfReportsOnlyTheRelevantError(t *testing.T) {
	for _, tt := range []struct {
		second    string
		err, want error
	}{
		{"[fd00::1]:7946", port.ErrRefused, ErrSelf},
		{"[fd00::2]:7946", syscall.EHOSTUNREACH, syscall.EHOSTUNREACH},
		{"10.0.0.2:7946", port.ErrRefused, port.ErrRefused},
		{"127.0.1.1:7946", ErrSelf, ErrSelf},
	} {
		addrs := []netip.AddrPort{seedAddr, netip.MustParseAddrPort(tt.second)}
		if got := errorsToReport(addrs, []error{ErrSelf, tt.err}); !slices.Equal(got, []error{tt.want}) {
			t.Errorf("second address %s: errorsToReport() = %v, want %v", tt.second, got, tt.want)
		}
	}
}
