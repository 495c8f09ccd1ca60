package watch

import (
	"net/netip"
	"slices"
)

// CheckKeys ends the streams whose key is no longer in force. The caller calls it every few
// seconds. The first call that finds such a stream dials another, which replaces it without a
// gap if the peer has a key in force. The next one ends it with Goodbye.
func (w *Watcher) CheckKeys() {
	secrets := w.secrets(netip.AddrPort{})
	var again []*stream
	w.mu.Lock()
	for _, p := range w.peers {
		for _, slot := range [...]**stream{&p.out, &p.in} {
			switch s := *slot; {
			case s == nil || w.closed || slices.Contains(secrets, s.key):
			case s.stale:
				*slot = nil
				w.finish(s, Goodbye, nil)
			default:
				if s.stale = true; s.out {
					again = append(again, s)
				}
			}
		}
		w.tidy(p)
	}
	w.mu.Unlock()
	for _, s := range again {
		w.Dial(s.peer.id, s.datagrams.to, false)
	}
}
