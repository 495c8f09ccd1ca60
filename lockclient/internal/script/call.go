package script

import (
	"slices"
	"strconv"
	"time"
)

// A Call is one run of a script.
type Call struct {
	Key  string // main key of the lock; its other keys are in the same hash slot
	Args []any  // the whole EVALSHA command, including its name
	// RepeatArgs, if not nil, replaces Args once an attempt may have run.
	RepeatArgs []any
	Source     string // Lua source, for a server that has not cached the script
	NoResend   bool   // the call must not be repeated; all others are idempotent
	ReadOnly   bool   // for health tracking: success does not prove that Redis accepts writes
	Overtakes  bool   // it need not wait for the calls of other requests for its lock
	Merger     Merger // nil unless the call may be merged with others of its batch
}

func (p program) call(k *Keys, keys []any, args ...any) Call {
	source, hash := p()
	all := make([]any, 0, 3+len(keys)+len(args))
	all = append(all, "evalsha", hash, len(keys))
	all = append(all, keys...)
	all = append(all, args...)
	return Call{Key: k.Lock, Args: all, Source: source}
}

// Special values of Request.Limit: an Exclusive request holds its lock alone, and an Unlimited one
// shares it with any number of holders.
const (
	Exclusive = -1
	Unlimited = 0
)

// A Request is one attempt of one client to get a lock.
type Request struct {
	Keys  Keys
	ID    string
	Meta  string // description of the holder, from Meta.Encode
	TTL   time.Duration
	Claim time.Duration // queue timeout and initial lease of a waiter; 0 means not to wait
	Limit int           // how many may hold the lock together, or Exclusive or Unlimited

	// Servers is zero unless the request must wait for a new primary. See acquireterm.lua.
	Servers        int
	AssumesServers bool // see Servers.Assumed
	// Trusted is set if the caller has found that term old enough, and checks afterwards that the server is
	// unchanged. See acquiretrusted.lua.
	Trusted *TermRef

	Strict bool // refuse the request if others share the lock with another Limit
	// Unanswered is true if an acquisition got no reply, and so may still reach Redis.
	Unanswered bool
	// HandedOver is the stored value of a shared hold that a message or an unproven reply has granted, or
	// empty. It spares a repeated acquisition the search among all holds.
	HandedOver string
}

// A Notify says how the scripts send messages to a process.
type Notify struct {
	Channel string
	Sharded bool // publish with SPUBLISH instead of PUBLISH
	// Subscribed is true once the subscription is confirmed. Then a message without a receiver
	// means that the process is gone.
	Subscribed bool
}

// mode returns the letter that encodes n in a waiter's record, see handover.lua.
func (n Notify) mode() string {
	switch {
	case n.Sharded && n.Subscribed:
		return "S"
	case n.Sharded:
		return "s"
	case n.Subscribed:
		return "P"
	}
	return "p"
}

// Acquire returns the call that takes the lock, or joins its queue. ticket is the Answer.Ticket of
// an earlier attempt, which restores the queue position, or is 0. The call is refused while Redis
// has run for less than minUptime. See DecodeAnswer.
func (r *Request) Acquire(ticket uint64, n Notify, minUptime time.Duration) Call {
	c := r.acquireCall(ticket, false, n, minUptime)
	if r.Limit != Exclusive {
		c.RepeatArgs = r.AcquireAgain(ticket, n, minUptime).Args
	}
	return c
}

// AcquireAgain is Acquire for a request of which an earlier attempt may have reached Redis.
func (r *Request) AcquireAgain(ticket uint64, n Notify, minUptime time.Duration) Call {
	return r.acquireCall(ticket, true, n, minUptime)
}

func (r *Request) acquireCall(ticket uint64, repeated bool, n Notify, minUptime time.Duration) Call {
	// Build the script's fourth argument: "limit claim ticket mode channel".
	b := make([]byte, 0, 128)
	if r.Limit == Exclusive {
		b = append(b, 'x')
	} else {
		if !repeated {
			b = append(b, '+')
		}
		if r.Strict {
			b = append(b, '=')
		}
		b = strconv.AppendInt(b, int64(r.Limit), 10)
	}
	b = strconv.AppendInt(append(b, ' '), r.Claim.Milliseconds(), 10)
	b = strconv.AppendUint(append(b, ' '), ticket, 10)
	b = append(append(b, ' '), n.mode()...)
	b = append(append(b, ' '), n.Channel...)
	isNew := r.Limit == Exclusive && !repeated && ticket == 0 // as acquiremany.lua requires
	if r.Trusted != nil {
		var keys [len(r.Keys.all) + 1]any
		copy(keys[:], r.Keys.all[:])
		keys[len(r.Keys.all)] = r.Trusted.key
		c := acquireTrusted.call(&r.Keys, keys[:], r.ID, r.TTL.Milliseconds(), r.Meta, string(b), r.Trusted.began)
		if r.HandedOver != "" {
			c.Args = append(c.Args, r.HandedOver)
		}
		if isNew {
			return r.mergeable(c, acquireTrustedMany)
		}
		return c
	}
	if r.Servers > 0 {
		keys := append(r.Keys.all[:], TermKey(r.Keys.prefix), r.tombstoneKey())
		c := acquireTerm.call(&r.Keys, keys, r.ID, r.TTL.Milliseconds(), r.Meta, string(b), minUptime.Milliseconds(), r.HandedOver,
			r.Servers, r.AssumesServers)
		if isNew {
			return r.mergeable(c, acquireTermMany)
		}
		return c
	}
	script := acquire
	if minUptime > 0 {
		script = quiet
	}
	c := script.call(&r.Keys, r.Keys.all[:], r.ID, r.TTL.Milliseconds(), r.Meta, string(b))
	if minUptime > 0 || r.HandedOver != "" {
		c.Args = append(c.Args, minUptime.Milliseconds(), r.HandedOver)
	}
	return c
}

// Release returns the call that ends the hold. value is the stored value of a shared hold. An
// exclusive hold stays until atLeast after its grant. See DecodeOutcome.
func (r *Request) Release(value string, atLeast time.Duration) Call {
	if atLeast > 0 || r.Limit != Exclusive || r.needsTombstone() {
		return r.Leave(value, atLeast)
	}
	c := release.call(&r.Keys, r.Keys.all[:], r.ID)
	c.Overtakes = !r.Unanswered // then every call in flight is a waiter's, which the release would only keep waiting
	return r.mergeable(c, releaseMany)
}

// NoSharedHold is the value with which Leave does not search the shared holds for the request.
const NoSharedHold = "-"

// Leave is like Release, but also removes the request from the queue. value may be empty if it is
// unknown.
func (r *Request) Leave(value string, atLeast time.Duration) Call {
	if r.needsTombstone() {
		keys := append(r.Keys.all[:], r.tombstoneKey())
		return leave.call(&r.Keys, keys, r.ID, value, atLeast.Milliseconds(), tombstoneLifetime.Milliseconds())
	}
	return leave.call(&r.Keys, r.Keys.all[:], r.ID, value, atLeast.Milliseconds())
}

// tombstoneLifetime outlasts a delayed acquisition. Linux retransmits the data of a closed socket for
// about 100 s, and a hung Redis may take another minute to read it.
const tombstoneLifetime = 3 * time.Minute

// needsTombstone reports whether an acquisition of r may reach Redis after r has ended. An acquisition
// that waits for replicas does not share its connection with the withdrawal, so nothing keeps the two in
// order.
func (r *Request) needsTombstone() bool { return r.Unanswered && r.Servers > 0 }

func (r *Request) tombstoneKey() string { return r.Keys.prefix + "withdrawn:" + r.ID }

// Renew returns the call that extends the hold to a whole time to live. The call names only the key
// of the hold, because a Redis Cluster that is migrating a slot refuses a script if some of its
// keys are missing. See DecodeOutcome.
func (r *Request) Renew(value string) Call {
	if r.Limit == Exclusive {
		return r.extend(renew, r.Keys.all[:1], r.ID, r.TTL.Milliseconds())
	}
	return r.extend(renewShared, r.Keys.all[4:], value, r.TTL.Milliseconds())
}

// Keep returns the call that renews an exclusive hold, so that it lasts until atLeast after
// its grant even if nothing more is sent. See DecodeOutcome.
func (r *Request) Keep(atLeast time.Duration) Call {
	return r.extend(keep, r.Keys.all[:1], r.ID, r.TTL.Milliseconds(), atLeast.Milliseconds())
}

// extend returns the call of e, with its guard if r needs that.
func (r *Request) extend(e extension, keys []any, args ...any) Call {
	if !r.AssumesServers && r.Servers != 1 {
		return e.plain.call(&r.Keys, keys, args...)
	}
	keys = append(slices.Clip(keys), TermKey(r.Keys.prefix))
	return e.guarded.call(&r.Keys, keys, append(args, r.Servers, r.AssumesServers)...)
}

// MaxHeartbeatWaiters is the maximum number of waiters in one Heartbeat: a script's arguments are
// unpacked on Lua's stack.
const MaxHeartbeatWaiters = 500

// Heartbeat returns the heartbeat call that keeps the waiters with these IDs in the queue. The reply
// contains the position of waiter i if wantsPosition(i) is true. holder is the stored value of the
// last known holder. See DecodeHeartbeat.
func (k *Keys) Heartbeat(n Notify, ids []string, wantsPosition func(i int) bool, holder string) Call {
	digits := make([]byte, len(ids))
	for i := range ids {
		digits[i] = '0'
		if wantsPosition(i) {
			digits[i] = '1'
		}
	}
	publish, channel := k.publisher(n.Sharded)
	args := []any{n.mode(), string(digits), publish, channel, holder}
	for _, id := range ids {
		args = append(args, id)
	}
	return beat.call(k, k.all[:], args...)
}

// Inspect returns the call that reads the state of the lock. See DecodeState.
func (k *Keys) Inspect() Call {
	c := inspect.call(k, k.all[:])
	c.ReadOnly = true
	return c
}

// Holders is Inspect without the waiters.
func (k *Keys) Holders() Call {
	c := k.Inspect()
	c.Args = append(c.Args, "holders")
	return c
}

// ForceRelease returns the call that ends all holds. It must not be repeated: a second run would
// end the next holder's hold. See DecodeHolds.
func (k *Keys) ForceRelease(sharded bool) Call {
	c := force.call(k, k.all[:], k.routeToHolder(sharded)...)
	c.NoResend = true
	return c
}

// Channel returns the channel on which the client with this ID gets messages about the lock.
// Without sharding, all locks share one channel. A sharded channel must be in the hash slot of its
// lock.
func (k *Keys) Channel(sharded bool, client string) string {
	_, channel := k.publisher(sharded)
	return channel + client
}

// routeToHolder returns the arguments with which notifylost.lua reaches a holder on either kind of
// channel, first on the kind that the caller uses itself.
func (k *Keys) routeToHolder(sharded bool) []any {
	command, prefix := k.publisher(sharded)
	otherCommand, otherPrefix := k.publisher(!sharded)
	return []any{command, prefix, otherCommand, otherPrefix}
}

// publisher returns the command that sends messages, and the beginning of the channels' names.
func (k *Keys) publisher(sharded bool) (command, channelPrefix string) {
	if sharded {
		return "SPUBLISH", k.Lock + ":c:"
	}
	return "PUBLISH", k.prefix + "process:"
}

// MissingRights returns the call that lists the commands which the user may not run on the lock k.
func (k *Keys) MissingRights(channel string, servers Servers) Call {
	c := rights.call(k, k.all[:1], channel, servers.Count)
	c.ReadOnly = true
	return c
}
