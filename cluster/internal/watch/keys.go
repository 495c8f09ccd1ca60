package watch

import (
	"net/netip"
	"slices"
)

// CheckKeys ends the streams (heartbeat connections) that were authenticated with a key that has
// since been removed. It must be called every few seconds. Ending a stream takes two calls. The
// first marks the stream and, if this side dialled it, dials a replacement, so that heartbeats
// continue without a gap if the peer has a current key. The second closes the marked stream after a
// Goodbye frame, which tells the peer that this is no crash.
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
