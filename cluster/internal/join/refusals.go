package join

import (
	"errors"
	"net/netip"
	"slices"

	"github.com/peerhq/peer/cluster/internal/core"
	"github.com/peerhq/peer/cluster/internal/port"
)

// recordResults stores the outcome of a try of s, where errs has one entry for each of addrs.
func (l *seedList) recordResults(s *seedState, addrs []netip.AddrPort, errs []error) {
	results := make(map[netip.AddrPort]error, len(addrs))
	for i, addr := range addrs {
		results[addr] = errs[i]
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	s.results = results
}

// KeyRefusals returns the seed addresses that refused this peer's gossip key at their last try, in
// order. If there are any, it also counts the addresses that accept the key. This peer's own
// address accepts it, so that members with the same seeds get the same result. An address that is
// down counts for neither side, and one that several seeds share counts once.
func (j *Joiner) KeyRefusals() (refusing []netip.AddrPort, accepting int) {
	all := map[netip.AddrPort]bool{}
	refused := map[netip.AddrPort]bool{}
	accepted := map[netip.AddrPort]bool{}
	j.seeds.mu.Lock()
	for _, s := range j.seeds.list {
		for _, addr := range s.addrs {
			all[addr] = true
		}
		for addr, err := range s.results {
			mismatch, isMismatch := errors.AsType[*port.MismatchError](err)
			switch {
			case err == nil, errors.Is(err, ErrSelf):
				accepted[addr] = true
			case isMismatch && mismatch.KeyDiffers():
				refused[addr] = true
			}
		}
	}
	j.seeds.mu.Unlock()
	if len(refused) == 0 {
		return nil, 0
	}
	for addr := range all {
		switch {
		case j.local.IsSelf(addr), j.local.HasMemberAt(addr, core.Alive): // it may have joined since the last try
			accepting++
		case j.local.HasMemberAt(addr, core.Suspect), j.local.HasMemberAt(addr, core.Failed):
			// A member that missed a rotation refuses the new key for a moment when it returns.
		case refused[addr]:
			refusing = append(refusing, addr)
		case accepted[addr]:
			accepting++
		}
	}
	slices.SortFunc(refusing, netip.AddrPort.Compare)
	return refusing, accepting
}
