package backend

import (
	"fmt"
	"slices"

	"github.com/redis/go-redis/v9"
)

// A Merger turns several calls of one script into a single call. Commands are merged only if their Mergers are equal.
type Merger = interface {
	// Fits reports whether the commands with these Args may be merged.
	Fits(a, b []any) bool
	// Merge returns the Args and Source of a command whose reply lists the replies to calls.
	Merge(calls [][]any) (args []any, source string)
}

const (
	// maxMerged keeps a script short, because Redis serves nobody else meanwhile: 64 free locks take about 0.4 ms.
	maxMerged = 64
	// maxGroupsSearched bounds the work for each call if a large batch has many kinds of calls.
	maxGroupsSearched = 8
)

// A group is the calls of a batch that are sent as one script.
type group struct {
	members []int // indexes in batch.calls, in ascending order
	cmd     *attemptCmd
	source  string
}

// A groupError is an error reply to a whole group. It may concern only one of the calls, as when an ACL denies a key,
// so each is sent again by itself.
type groupError struct{ error }

func (e *groupError) Unwrap() error { return e.error }

// groupCalls returns the groups of at least two calls that may be merged. A call stays alone if it is a resend, or
// if another call has its key, because their order matters. keyCounts is empty before and afterwards.
func groupCalls(calls []*call, keyCounts map[string]int) []group {
	defer clear(keyCounts)
	for _, c := range calls {
		keyCounts[c.Key]++
	}
	allKeysDiffer := len(keyCounts) == len(calls)
	var groups []group
	for i, c := range calls {
		isKeyShared := !allKeysDiffer && keyCounts[c.Key] > 1
		if c.Merger == nil || c.attempts > 0 || isKeyShared {
			continue
		}
		recent := groups[max(0, len(groups)-maxGroupsSearched):]
		at := slices.IndexFunc(recent, func(g group) bool {
			first := calls[g.members[0]]
			return len(g.members) < maxMerged && first.Merger == c.Merger && c.Merger.Fits(first.Args, c.Args)
		})
		if at < 0 {
			groups = append(groups, group{members: append(make([]int, 0, min(maxMerged, len(calls)-i)), i)})
		} else {
			recent[at].members = append(recent[at].members, i)
		}
	}
	return slices.DeleteFunc(groups, func(g group) bool { return len(g.members) == 1 })
}

// merge sets the groups of bt, and their commands. The hooks of a user-supplied client expect a command for each
// call, so its calls stay as they are. The caller holds s.mu.
func (s *Server) merge(bt *batch) {
	if len(bt.calls) == 1 || s.b.cfg.Redis != nil {
		return
	}
	if s.keyCounts == nil {
		s.keyCounts = map[string]int{}
	}
	bt.groups = groupCalls(bt.calls, s.keyCounts)
	for i := range bt.groups {
		g := &bt.groups[i]
		args := make([][]any, len(g.members))
		for j, member := range g.members {
			args[j] = bt.calls[member].Args
		}
		var merged call
		merged.Args, merged.Source = bt.calls[g.members[0]].Merger.Merge(args)
		g.cmd = newAttempt(s.b.lifetime, s.arguments(&merged)...)
		g.source = merged.Source
	}
}

// mergedCmds returns bt.cmds with the command of each group in place of its members. That command takes the place of
// the last member, so that no call overtakes an earlier one which is sent alone.
func (bt *batch) mergedCmds() []redis.Cmder {
	if len(bt.groups) == 0 {
		return bt.cmds
	}
	cmds := slices.Clone(bt.cmds)
	for _, g := range bt.groups {
		for _, member := range g.members {
			cmds[member] = nil
		}
		cmds[g.members[len(g.members)-1]] = g.cmd
	}
	return slices.DeleteFunc(cmds, func(cmd redis.Cmder) bool { return cmd == nil })
}

// splitReplies gives the command of each merged call its part of its group's reply. bt must have been sent.
func (bt *batch) splitReplies() {
	for _, g := range bt.groups {
		replies, err := g.cmd.Slice()
		if err == nil && len(replies) != len(g.members) {
			err = fmt.Errorf("a script for %d calls returned %d replies", len(g.members), len(replies))
		} else if _, isReply := errorReply(err); isReply {
			err = &groupError{err}
		}
		for i, member := range g.members {
			cmd := bt.cmds[member].(*attemptCmd)
			if err != nil {
				cmd.SetErr(err)
			} else if own, failed := replies[i].(error); failed {
				cmd.SetErr(own)
			} else {
				cmd.SetVal(replies[i])
			}
		}
	}
}

// sourceOf returns the script that was sent for the call with index i.
func (bt *batch) sourceOf(i int) string {
	for _, g := range bt.groups {
		if slices.Contains(g.members, i) {
			return g.source
		}
	}
	return bt.calls[i].Source
}
