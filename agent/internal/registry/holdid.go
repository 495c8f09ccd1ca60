package registry

import (
	"crypto/sha256"
	"fmt"
	"net/netip"
	"strings"
)

// An announcement without an id gets the short id NAME-PORT, unless that belongs to another
// address. It then gets the long id NAME-PORT@ADDRESS. Drains are recorded by id, so a short id
// stays reserved for its address while an operator's drain refers to it.

// maxIDBytes is the longest id that cluster.ValidateRecord accepts.
const maxIDBytes = 255

func (s Service) shortID() string { return fmt.Sprintf("%s-%d", s.Name, s.Port) }

func (h *hostState) longID(s Service) string {
	id := s.shortID() + "-host"
	if addr := h.canonicalAddr(s); addr != "" {
		id = s.shortID() + "@" + addr
	}
	if len(id) > maxIDBytes {
		return fmt.Sprintf("%x", sha256.Sum256([]byte(id)))
	}
	return id
}

// canonicalAddr returns the address of s in a form that can be compared. The host's own address is
// "", whether or not s spells it out. Host names are not resolved.
func (h *hostState) canonicalAddr(s Service) string {
	ip, err := netip.ParseAddr(s.Addr)
	switch {
	case err != nil:
		return strings.ToLower(strings.TrimSuffix(s.Addr, "."))
	case ip.Unmap() == h.ownAddr:
		return ""
	}
	return ip.Unmap().String()
}

// defaultID returns the id for s, which was announced without one.
func (h *hostState) defaultID(s Service) string {
	long := h.longID(s)
	if h.find(long) != nil || h.overrides.mentions(long) {
		return long
	}
	addr, taken := h.addrOfShortID(s.shortID())
	if taken && addr != h.canonicalAddr(s) {
		return long
	}
	return s.shortID()
}

// addrOfShortID returns the address that id belongs to. The id of a crashed process is free for its
// replacement, unless the instance is drained.
func (h *hostState) addrOfShortID(id string) (addr string, taken bool) {
	if e := h.find(id); e != nil {
		if e.isHeld() || e.inMaintenance() {
			return h.canonicalAddr(e.Service), true
		}
	}
	addr, taken = h.reservedIDs[id]
	return addr, taken
}

// updateReservedIDs reserves the short ids that the overrides mention, and frees the others. A drain
// that v0.7.0 stored has no address, so it goes to the first process that announces the id.
func (h *hostState) updateReservedIDs() {
	var reserved map[string]string
	for id, addr := range h.reservedIDs {
		if h.overrides.mentions(id) {
			reserved = withEntry(reserved, id, addr)
		}
	}
	for _, e := range h.services {
		if e.hold != nil && h.overrides.mentions(e.ID) && e.ID == e.shortID() {
			reserved = withEntry(reserved, e.ID, h.canonicalAddr(e.Service))
		}
	}
	h.reservedIDs = reserved
}

// resolveDefaultID returns the key of the only held instance that has id as its short or long id,
// and otherwise id itself. A process that reports its health may know only its other id: it assumes
// NAME-PORT, or remembers the id that it had before the agent restarted.
func (h *hostState) resolveDefaultID(id string) string {
	if e := h.find(id); e != nil && !e.isAbandoned() {
		return id
	}
	var keys []string
	for _, e := range h.services {
		if e.Name == id {
			return id
		}
		if e.isHeld() && h.otherDefaultID(e.Service) == id {
			keys = append(keys, e.ID)
		}
	}
	if len(keys) != 1 {
		return id
	}
	return keys[0]
}

// otherDefaultID returns the default id that s does not use, or s.ID if it uses neither.
func (h *hostState) otherDefaultID(s Service) string {
	switch s.ID {
	case s.shortID():
		return h.longID(s)
	case h.longID(s):
		return s.shortID()
	}
	return s.ID
}
