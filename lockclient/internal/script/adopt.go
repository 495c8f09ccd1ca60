package script

import (
	"errors"
	"strings"
)

// ErrNoHold is the error of Adopt if no hold matches.
var ErrNoHold = errors.New("no such hold")

// SplitHolders splits the reply to Holders into replies with one hold each, for Adopt. Their keys are
// the ends of the IDs, from the last dot on.
func SplitHolders(reply any) (map[string]any, error) {
	if _, err := DecodeState(reply); err != nil {
		return nil, err
	}
	list, _ := reply.([]any) // the fence, the number of holds, and a value and a time for each
	replies := map[string]any{}
	for i := 2; i+1 < len(list); i += 2 {
		value, _ := list[i].(string)
		id, _, _ := strings.Cut(value, "|")
		if dot := strings.LastIndexByte(id, '.'); dot >= 0 {
			replies[id[dot:]] = []any{list[0], int64(1), value, list[i+1]}
		}
	}
	return replies, nil
}

// Adopt searches the reply to Inspect for the hold whose ID ends in suffix, and gives r its time to
// live, description and mode, so that r can resume it. A released hold stays in Redis until its
// minimum duration (see Keep) has passed, and leave.lua prefixes its ID with "=". Adopt skips such
// holds.
func (r *Request) Adopt(reply any, suffix string) (Hold, error) {
	state, err := DecodeState(reply)
	if err != nil {
		return Hold{}, err
	}
	for _, hold := range state.Holds {
		if !strings.HasSuffix(hold.ID, suffix) || hold.Released() {
			continue
		}
		r.TTL = hold.TTL()
		r.Meta = storedMeta(reply, hold.ID)
		r.Limit = Exclusive
		if hold.Shared {
			r.Limit = max(hold.Slots, Unlimited)
		}
		return hold, nil
	}
	return Hold{}, ErrNoHold
}

// Resume returns the call that gives hold, the result of Adopt, to r, and renews it. See
// DecodeOutcome. A hold that a proxy has taken names the proxy's node, so it gets node, that of the
// new proxy.
func (r *Request) Resume(hold Hold, node string, sharded bool) Call {
	former := *r
	former.ID = hold.ID
	if hold.Via != "" && hold.Node != node {
		meta := decodeMeta(hold.ID, r.Meta)
		meta.Node = node
		r.Meta = meta.Encode()
	}
	since := hold.Since.UnixMilli()
	stored := former.Value(hold.Fence, since)
	route := r.Keys.routeToHolder(sharded)
	if r.Limit == Exclusive {
		return r.extend(resume, r.Keys.all[:1], append([]any{r.ID, r.TTL.Milliseconds(), stored, r.Value(hold.Fence, since)}, route...)...)
	}
	return r.extend(resumeShared, r.Keys.all[4:], append([]any{r.Value(hold.Fence, since), r.TTL.Milliseconds(), stored}, route...)...)
}

// storedMeta returns the meta of the hold id byte for byte: a hold is resumed by its whole value,
// which another version of this package may have written.
func storedMeta(reply any, id string) string {
	list, _ := reply.([]any)
	for _, item := range list {
		value, _ := item.(string)
		if fields := strings.SplitN(value, "|", 4); len(fields) == 4 && fields[0] == id {
			return fields[3]
		}
	}
	return ""
}
