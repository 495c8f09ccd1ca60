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
	var redial []*stream
	w.mu.Lock()
	for _, p := range w.peers {
		for _, slot := range [...]**stream{&p.out, &p.in} {
			switch s := *slot; {
			case s == nil || w.closed || slices.Contains(secrets, s.key):
			case s.keyStale:
				*slot = nil
				w.endStream(s, Goodbye, nil)
			default:
				if s.keyStale = true; s.outbound {
					redial = append(redial, s)
				}
			}
		}
		w.removeIfIdle(p)
	}
	w.mu.Unlock()
	for _, s := range redial {
		w.Dial(s.peer.id, s.datagrams.to, false)
	}
}
