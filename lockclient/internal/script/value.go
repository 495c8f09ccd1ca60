package script

import (
	"encoding/json"
	"strconv"
	"strings"
	"time"
)

// Meta is the human-readable description of a holder or waiter. It is stored with the lock.
type Meta struct {
	Node    string `json:"node"`
	PID     int    `json:"pid"`
	HostPID int    `json:"host_pid,omitempty"`
	Command string `json:"cmd,omitempty"`
	Role    string `json:"role,omitempty"`
	TTLMS   int64  `json:"ttl_ms"`
	Shared  bool   `json:"shared,omitempty"`
	Via     string `json:"via,omitempty"`
	// Slots is the maximum number of holders of a shared lock: -1 for any number, 0 if it is not
	// stated. acquire.lua reads it.
	Slots int `json:"slots,omitempty"`
}

// TTL returns the time to live.
func (m Meta) TTL() time.Duration { return millis(m.TTLMS) }

// Encode returns m as it is stored.
func (m Meta) Encode() string {
	b, err := json.Marshal(m)
	if err != nil {
		panic(err) // strings and numbers always marshal
	}
	return strings.ReplaceAll(string(b), "|", `\u007c`) // | separates the fields of stored records
}

// decodeMeta parses the meta of the request id. Missing fields stay empty.
func decodeMeta(id, s string) (m Meta) {
	if err := json.Unmarshal([]byte(s), &m); err != nil || m.Node == "" {
		node, _, _ := strings.Cut(id, "/")
		m.Node, _ = unescape(node)
	}
	return m
}

// A Value is the parsed content of a lock's key, or of one shared hold: "id|fence|since ms|meta".
type Value struct {
	Meta
	ID    string
	Fence uint64
	Since time.Time
}

// Released reports whether leave.lua has marked the hold as kept only for its minimum duration.
func (v Value) Released() bool { return strings.HasPrefix(v.ID, "=") }

// maxSince is a time in the year 9999, in Unix ms. JSON has no later years.
const maxSince = 253_400_000_000_000

// DecodeValue parses a Value.
func DecodeValue(s string) (v Value, ok bool) {
	f := strings.SplitN(s, "|", 4)
	if len(f) != 4 {
		return Value{}, false
	}
	fence, err1 := strconv.ParseUint(f[1], 10, 64)
	since, err2 := strconv.ParseInt(f[2], 10, 64)
	if err1 != nil || err2 != nil {
		return Value{}, false
	}
	return Value{decodeMeta(f[0], f[3]), f[0], fence, time.UnixMilli(min(max(since, 0), maxSince)).UTC()}, true
}

// IsForeign reports whether the lock's key contains a value that another program wrote.
func (a Answer) IsForeign() bool {
	if a.Holder == "" {
		return false
	}
	_, ok := DecodeValue(a.Holder)
	return !ok
}

// IsForeignWithoutExpiry reports whether the lock's key contains another program's value that never
// expires. A foreign value that expires is treated as the lock of another library.
func (a Answer) IsForeignWithoutExpiry() bool { return a.ExpiresIn < 0 && a.IsForeign() }

// Value returns the value that the scripts store for a hold of r.
func (r *Request) Value(fence uint64, since int64) string {
	return r.ID + "|" + strconv.FormatUint(fence, 10) + "|" + strconv.FormatInt(since, 10) + "|" + r.Meta
}
