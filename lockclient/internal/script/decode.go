package script

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Any program may have written the data in Redis, so these functions reject malformed input, and
// never panic.

// An Answer is the reply to Acquire, or the part of the reply to Heartbeat about one waiter.
type Answer struct {
	Held      bool          // the request holds the lock
	Fence     uint64        // fencing token of this hold if Held, otherwise of the last grant
	Since     int64         // time of the grant if Held, in Unix ms on Redis's clock
	Position  int           // queue position, from 1; 0 if not queued; -1 if not requested
	ExpiresIn time.Duration // time until the first hold ends; negative if unknown
	Ticket    uint64        // sort key in the queue, for the next Acquire; 0 from Heartbeat
	Holder    string        // the value of one holder, see DecodeValue

	// FullSyncs is set in a grant with Request.Servers. It is the server's count of full syncs up to
	// which the term has been reviewed, or one of the constants below.
	FullSyncs int64
	// TermBegan is also set in such a grant, and is as Term.Began.
	TermBegan int64
}

// Special values of Answer.FullSyncs.
const (
	NotReviewed  = -1 // the term has no notes, or a promotion has put them in doubt
	AnyFullSyncs = -2 // a heartbeat shows that the primary has not been replaced, see heartbeat.lua
)

// A MinUptimeError is the reply to Acquire from a Redis that has run for less than the minimum
// uptime. After a restart Redis may have forgotten locks that are still held.
type MinUptimeError struct{ Uptime, Min time.Duration }

func (e *MinUptimeError) Error() string {
	return fmt.Sprintf("locks are paused for %v after Redis starts, and it has been up for %v", e.Min, e.Uptime)
}

// A LimitError is the reply to a strict Acquire if another request has another Limit.
type LimitError struct {
	Limit int  // the conflicting Limit
	Other Meta // the holder or waiter that uses it
}

func (e *LimitError) Error() string { return fmt.Sprintf("shared with the limit %d", e.Limit) }

func unexpectedReply(source string, reply any) error {
	return fmt.Errorf("decode the answer of %s: unexpected %q", source, reply)
}

// DecodeAnswer parses the reply to Acquire. The error may be a *MinUptimeError or a *LimitError, and with
// Request.Servers a *YoungTermError, an *UnrecordedTermError, a *NoIDError or an *OutnumberedError.
// With Request.Trusted it may be ErrTermChanged.
func DecodeAnswer(reply any) (Answer, error) {
	s, _ := reply.(string)
	switch kind, rest, _ := strings.Cut(s, " "); kind {
	case "1": // granted: "fence since", or "fence since syncs began"
		fence, rest, _ := strings.Cut(rest, " ")
		since, term, hasTerm := strings.Cut(rest, " ")
		if !hasTerm {
			term = "0 0"
		}
		syncs, began, _ := strings.Cut(term, " ")
		f, err1 := strconv.ParseUint(fence, 10, 64)
		ms, err2 := strconv.ParseInt(since, 10, 64)
		fullSyncs, err3 := strconv.ParseInt(syncs, 10, 64)
		termBegan, err4 := strconv.ParseInt(began, 10, 64)
		if err1 == nil && err2 == nil && err3 == nil && err4 == nil && f > 0 {
			return Answer{Held: true, Fence: f, Since: ms, FullSyncs: fullSyncs, TermBegan: termBegan}, nil
		}
	case "0": // not granted: "position pttl ticket fence holder"
		f := strings.SplitN(rest, " ", 5)
		if len(f) != 5 {
			break
		}
		position, err1 := strconv.Atoi(f[0])
		pttl, err2 := strconv.ParseInt(f[1], 10, 64)
		ticket, err3 := strconv.ParseUint(f[2], 10, 64)
		fence, err4 := strconv.ParseUint(f[3], 10, 64)
		if err1 == nil && err2 == nil && err3 == nil && err4 == nil && position >= 0 {
			return Answer{Position: position, ExpiresIn: decodePTTL(pttl), Ticket: ticket, Fence: fence, Holder: f[4]}, nil
		}
	case "slots":
		limit, meta, _ := strings.Cut(rest, " ")
		if n, err := strconv.Atoi(limit); err == nil {
			return Answer{}, &LimitError{n, decodeMeta("", meta)}
		}
	case "quiet":
		var up, least int64
		if _, err := fmt.Sscan(rest, &up, &least); err == nil {
			return Answer{}, &MinUptimeError{millis(up), millis(least)}
		}
	case "paused":
		var left int64
		var evicts bool
		if _, err := fmt.Sscan(rest, &left, &evicts); err == nil {
			return Answer{}, &YoungTermError{Left: millis(left), Evicts: evicts}
		}
	case "settling":
		if left, err := strconv.ParseInt(rest, 10, 64); err == nil {
			return Answer{}, &YoungTermError{Left: millis(left), IsFirst: true}
		}
	case "changed":
		return Answer{}, ErrTermChanged
	case "unrecorded":
		return Answer{}, &UnrecordedTermError{rest}
	default:
		if err := decodeRefusal(s); err != nil {
			return Answer{}, err
		}
	}
	return Answer{}, unexpectedReply("acquire.lua", reply)
}

// DecodeHeartbeat parses the reply to Heartbeat for n waiters.
func DecodeHeartbeat(reply any, n int) ([]Answer, error) {
	s, _ := reply.(string)
	f := strings.SplitN(s, " ", 4)
	if len(f) != 4 {
		return nil, unexpectedReply("beat.lua", reply)
	}
	pttl, err1 := strconv.ParseInt(f[0], 10, 64)
	fence, err2 := strconv.ParseUint(f[1], 10, 64)
	var answers []Answer
	for p := range strings.SplitSeq(f[2], ",") {
		position, err := strconv.Atoi(p)
		if err != nil || position < -1 {
			return nil, unexpectedReply("beat.lua", reply)
		}
		answers = append(answers, Answer{Position: position, ExpiresIn: decodePTTL(pttl), Fence: fence, Holder: f[3]})
	}
	if err1 != nil || err2 != nil || len(answers) != n {
		return nil, unexpectedReply("beat.lua", reply)
	}
	return answers, nil
}

// An Outcome is the reply to Release, Leave, Renew and Keep. A replica answers these calls
// with an error instead.
type Outcome int64

// The outcomes.
const (
	OutcomeOK          Outcome = 1  // the request held the lock
	OutcomeNoHolder    Outcome = 0  // the lock has no holder
	OutcomeOtherHolder Outcome = -1 // another request holds the lock
)

// DecodeOutcome parses an Outcome. The error may be an *OutnumberedError.
func DecodeOutcome(reply any) (Outcome, error) {
	if n, ok := reply.(int64); ok && n >= -1 && n <= 1 {
		return Outcome(n), nil
	}
	s, _ := reply.(string)
	return 0, cmp.Or(decodeRefusal(s), unexpectedReply("a release or renewal", reply))
}

// A Hold is a Value and the time until it expires.
type Hold struct {
	Value
	ExpiresIn time.Duration
}

// A State is the complete state of a lock in Redis.
type State struct {
	Fence   uint64 // fencing token of the last grant; 0 if there was none, or it has expired
	Holds   []Hold // sorted by expiry, earliest first
	Waiters []Meta // waiters in queue order
}

// DecodeState parses the reply to Inspect.
func DecodeState(reply any) (s State, err error) {
	list, _ := reply.([]any)
	if len(list) < 2 || len(list)%2 == 1 {
		return State{}, unexpectedReply("inspect.lua", reply)
	}
	fence, ok1 := list[0].(string)
	holders, ok2 := list[1].(int64)
	if !ok1 || !ok2 || holders < 0 || holders > int64(len(list)/2-1) {
		return State{}, unexpectedReply("inspect.lua", reply)
	}
	s.Fence, _ = strconv.ParseUint(fence, 10, 64)
	if s.Holds, err = DecodeHolds(list[2 : 2+2*holders]); err != nil {
		return State{}, err
	}
	for pair := range slices.Chunk(list[2+2*holders:], 2) {
		id, ok1 := pair[0].(string)
		record, ok2 := pair[1].(string)
		if !ok1 || !ok2 {
			return State{}, unexpectedReply("inspect.lua", reply)
		}
		// A waiter's record has six fields, see handover.lua. Its channel may contain more bars.
		if strings.Count(record, "|") >= 5 {
			s.Waiters = append(s.Waiters, decodeMeta(id, record[strings.LastIndexByte(record, '|')+1:]))
		}
	}
	return s, nil
}

// ForeignHold stands for a value that another program has written to the key of a lock.
var ForeignHold = Hold{Node: "another program"}

// DecodeHolds parses the reply to ForceRelease: pairs of a value and its PTTL.
func DecodeHolds(reply any) (holds []Hold, err error) {
	list, ok := reply.([]any)
	if !ok || len(list)%2 == 1 {
		return nil, unexpectedReply("a list of holds", reply)
	}
	for pair := range slices.Chunk(list, 2) {
		s, ok1 := pair[0].(string)
		pttl, ok2 := pair[1].(int64)
		if !ok1 || !ok2 {
			return nil, unexpectedReply("a list of holds", reply)
		}
		v, ok := DecodeValue(s)
		if !ok {
			v = ForeignHold.Value
		}
		holds = append(holds, Hold{v, max(decodePTTL(pttl), 0)})
	}
	return holds, nil
}

// The kinds of messages.
const (
	KindGrant = "grant" // the waiter was granted the lock, for the duration Claim
	KindLost  = "lost"  // the hold was ended by another client
	KindRetry = "ask"   // the expiry of the current hold has changed: repeat Acquire
)

// A Message is sent to a process through its channel.
type Message struct {
	Kind  string
	ID    string // ID of the request that the message is for
	Fence uint64
	Since int64 // time of the grant, in Unix ms on Redis's clock
	Claim time.Duration
	Key   string // Redis key of the lock
	// Evidence describes the server and its term at the time of a grant, or is empty. See Term.Evidence.
	Evidence string
}

// KeyWasMissing reports whether the hold in a KindLost message had expired or was deleted, as
// opposed to being released by force. Such messages use Claim as this flag, see notifylost.lua.
func (m Message) KeyWasMissing() bool { return m.Claim != 0 }

// WasResumed reports whether another client has resumed the hold in a KindLost message. Such
// messages use Since as this flag.
func (m Message) WasResumed() bool { return m.Since != 0 }

// DecodeMessage parses a message. ok is false for the empty ones with which the scripts find out
// whether a process is subscribed.
func DecodeMessage(payload string) (m Message, ok bool) {
	f := strings.SplitN(payload, " ", 6)
	knownKind := f[0] == KindGrant || f[0] == KindLost || f[0] == KindRetry
	if len(f) != 6 || !knownKind {
		return Message{}, false
	}
	fence, err1 := strconv.ParseUint(f[2], 10, 64)
	since, err2 := strconv.ParseInt(f[3], 10, 64)
	claim, err3 := strconv.ParseInt(f[4], 10, 64)
	if err1 != nil || err2 != nil || err3 != nil || fence == 0 {
		return Message{}, false
	}
	m = Message{Kind: f[0], ID: f[1], Fence: fence, Since: since, Claim: millis(claim), Key: f[5]}
	if key, evidence, found := strings.CutLast(m.Key, "} "); found { // a lock's name has its braces escaped
		m.Key = key + "}"
		m.Evidence = evidence
	}
	return m, true
}

// maxDuration bounds the durations that are read. No hold lasts longer.
const maxDuration = 7 * 24 * time.Hour

// millis converts untrusted milliseconds to a duration between 0 and maxDuration.
func millis(ms int64) time.Duration {
	return time.Duration(min(max(ms, 0), maxDuration.Milliseconds())) * time.Millisecond
}

// decodePTTL converts the answer of PTTL. It is -1 for a key without expiry or no key.
func decodePTTL(pttl int64) time.Duration {
	if pttl < 0 {
		return -1
	}
	return max(millis(pttl), time.Millisecond)
}
