package lockclient

import (
	"encoding/json"
	"strconv"
	"strings"
	"time"
)

// Data in Redis may have been written by anybody: these functions reject what they do not
// understand, and never panic.

// An answer is the parsed answer of acquire.lua.
type answer struct {
	held     bool
	fence    uint64        // of this hold if held; otherwise of the last one
	since    int64         // if held: when it was granted, Unix ms on Redis's clock
	position int           // in the queue, from 1; 0 if it does not wait
	pttl     time.Duration // until the first hold ends; negative if unknown
	place    string        // in the queue, to send with the next request
	holder   string        // the value of one holder, see value
}

func decodeAnswer(s string) (answer, bool) {
	kind, rest, _ := strings.Cut(s, " ")
	switch kind {
	case "1":
		fence, since, ok := strings.Cut(rest, " ")
		f, ok1 := decodeFence(fence)
		ms, err := strconv.ParseInt(since, 10, 64)
		return answer{held: true, fence: f, since: ms}, ok && ok1 && err == nil
	case "0":
		f := strings.SplitN(rest, " ", 5)
		if len(f) != 5 {
			return answer{}, false
		}
		position, err1 := strconv.Atoi(f[0])
		pttl, err2 := strconv.ParseInt(f[1], 10, 64)
		_, err3 := strconv.ParseUint(f[2], 10, 64)
		fence, err4 := strconv.ParseUint(f[3], 10, 64)
		if err1 != nil || err2 != nil || err3 != nil || err4 != nil || position < 0 {
			return answer{}, false
		}
		return answer{position: position, pttl: remaining(pttl), place: f[2], fence: fence, holder: f[4]}, true
	}
	return answer{}, false
}

// decodeBeat parses the answer of beat.lua for n waiters. The answers have no place;
// position is -1 for a waiter that did not ask for it.
func decodeBeat(s string, n int) ([]answer, bool) {
	f := strings.SplitN(s, " ", 4)
	if len(f) != 4 {
		return nil, false
	}
	pttl, err1 := strconv.ParseInt(f[0], 10, 64)
	fence, err2 := strconv.ParseUint(f[1], 10, 64)
	positions := strings.Split(f[2], ",")
	if err1 != nil || err2 != nil || len(positions) != n {
		return nil, false
	}
	answers := make([]answer, n)
	for i, p := range positions {
		position, err := strconv.Atoi(p)
		if err != nil || position < -1 {
			return nil, false
		}
		answers[i] = answer{position: position, pttl: remaining(pttl), fence: fence, holder: f[3]}
	}
	return answers, true
}

func decodeFence(s string) (uint64, bool) {
	fence, err := strconv.ParseUint(s, 10, 64)
	return fence, err == nil && fence > 0
}

// millis converts milliseconds that anybody may have written to a valid duration.
func millis(ms int64) time.Duration {
	return time.Duration(min(max(ms, 0), MaxAtLeast.Milliseconds())) * time.Millisecond
}

// remaining converts the answer of PTTL. It is -1 for a key without expiry or no key.
func remaining(pttl int64) time.Duration {
	if pttl < 0 {
		return -1
	}
	return max(millis(pttl), time.Millisecond)
}

// A value is the parsed value of a lock's key or a shared hold: "id|fence|since ms|meta".
type value struct {
	id     string
	fence  uint64
	holder Holder
	ttl    time.Duration
	shared bool
}

// maxSince is a time in the year 9999, in Unix ms. JSON has no later years.
const maxSince = 253_400_000_000_000

func decodeValue(s string) (value, bool) {
	f := strings.SplitN(s, "|", 4)
	if len(f) != 4 {
		return value{}, false
	}
	fence, err1 := strconv.ParseUint(f[1], 10, 64)
	since, err2 := strconv.ParseInt(f[2], 10, 64)
	if err1 != nil || err2 != nil {
		return value{}, false
	}
	v := value{id: f[0], fence: fence}
	v.holder, v.ttl, v.shared = decodeMeta(v.id, f[3])
	v.holder.Since = time.UnixMilli(min(max(since, 0), maxSince)).UTC()
	return v, true
}

// encodeValue returns the value that the scripts store for a hold.
func encodeValue(id string, fence uint64, since int64, meta string) string {
	return id + "|" + strconv.FormatUint(fence, 10) + "|" + strconv.FormatInt(since, 10) + "|" + meta
}

// decodeMeta parses the meta of the client id. Missing fields stay empty.
func decodeMeta(id, s string) (h Holder, ttl time.Duration, shared bool) {
	var m meta
	if err := json.Unmarshal([]byte(s), &m); err != nil || m.Node == "" {
		node, _, _ := strings.Cut(id, "/")
		m.Node, _ = unescape(node)
	}
	return Holder{Node: m.Node, PID: m.PID, Command: m.Command, Via: m.Via}, millis(m.TTL), m.Shared
}

// decodeWaiter parses the record of the waiter id, see handover.lua.
func decodeWaiter(id, record string) (Waiter, bool) {
	last := strings.LastIndexByte(record, '|') // the channel may contain the lock's name
	if strings.Count(record, "|") < 5 {
		return Waiter{}, false
	}
	h, _, shared := decodeMeta(id, record[last+1:])
	return Waiter{Node: h.Node, PID: h.PID, Command: h.Command, Shared: shared}, true
}

// A message is sent to a process through its channel.
type message struct {
	kind  string // "grant", "lost", or "ask": the end of the hold has moved
	id    string // of the request
	fence uint64
	since int64 // server ms
	claim time.Duration
	key   string // of the lock
}

func decodeMessage(payload string) (message, bool) {
	f := strings.SplitN(payload, " ", 6)
	if len(f) != 6 || f[0] != "grant" && f[0] != "lost" && f[0] != "ask" {
		return message{}, false
	}
	fence, ok := decodeFence(f[2])
	since, err1 := strconv.ParseInt(f[3], 10, 64)
	claim, err2 := strconv.ParseInt(f[4], 10, 64)
	if !ok || err1 != nil || err2 != nil {
		return message{}, false
	}
	return message{kind: f[0], id: f[1], fence: fence, since: since, claim: millis(claim), key: f[5]}, true
}

// decodeOutcome returns the error for a reply of the scripts that release and renew: nil,
// ErrExpired or ErrStolen.
func decodeOutcome(s *script, reply any) error {
	switch reply {
	case int64(1):
		return nil
	case int64(0):
		return ErrExpired
	case int64(-1):
		return ErrStolen
	}
	return errReply(s, reply)
}
