package watch

import (
	"net/netip"
	"slices"
)

// CheckKeys ends the streams that were authenticated with a key that has since been removed. The
// caller calls it every few seconds. Ending a stream takes two calls. The first marks the stream
// and, if it is outbound, dials a replacement, so that there is no gap if the peer has a current
// key. The second ends the marked stream with a Goodbye frame.
func (w *Watcher) CheckKeys() {
	secrets := w.secrets(netip.AddrPort{})
	var redial []*stream
	w.mu.Lock()
	for _, p := range w.peers {
		for _, slot := range [...]**stream{&p.out, &p.in} {
			switch s := *slot; {
			case s == nil || w.closed || slices.Contains(secrets, s.key): // nothing to end
			case s.keyStale:
				*slot = nil
				w.endStream(s, Goodbye, nil)
			default:
				s.keyStale = true
				if s.outbound {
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
