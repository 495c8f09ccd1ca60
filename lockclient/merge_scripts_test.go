package lockclient_test

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient/internal/locktest"
	"github.com/peerhq/peer/lockclient/internal/script"
)

// lockStates has the Redis commands that put a lock into each state. LOCK stands for its key, and ID for its request.
var lockStates = map[string][]string{
	"free":          nil,
	"free too":      {"SET LOCK:f 5"},
	"counter ahead": {"SET LOCK:f 9000000000000000"},
	"bad counter":   {"RPUSH LOCK:f x"},
	"bad lock":      {"RPUSH LOCK x"},
	"held by other": {"SET LOCK other|5|5|ID|{} PX 60000"},
	"own":           {"SET LOCK ID|5|5|{} PX 60000"},
	"own too":       {"SET LOCK ID|6|6|{} PX 60000"},
	"own, awaited":  {"SET LOCK ID|5|5|{} PX 60000", "ZADD LOCK:q 1 next", "HSET LOCK:w next 9000000000000|60000|p|x|channel|{}"},
	"awaited":       {"ZADD LOCK:q 1 next", "HSET LOCK:w next 9000000000000|60000|p|x|channel|{}"},
	"shared":        {"ZADD LOCK:h 9000000000000 other|5|5|{}", "PEXPIRE LOCK:h 60000"},
	"withdrawn":     {"SET peer:withdrawn:ID x"},
}

// termStates has the commands that change a valid and old term. REPLID stands for the replication ID.
var termStates = map[string][]string{
	"old":         nil,
	"unrecorded":  {"DEL peer:term"},
	"unreviewed":  {"DEL peer:term:notes"},
	"young":       {"SET peer:term REPLID~1~NOW"},
	"first":       {"SET peer:term REPLID~1~NOW", "SET peer:term:first NOW"},
	"evicted":     {"SET peer:term:evicted 3"},
	"outnumbered": {"SET peer:term:replicas abc|abc|2|0"},
}

// clockReading matches times and durations, which differ between two runs. It spares the counter that is ahead.
var clockReading = regexp.MustCompile(`\b([1-8]\d{12,15}|\d{4,5})\b`)

// A scriptRun runs the calls for some locks in a Redis, either one by one or merged.
type scriptRun struct {
	t         *testing.T
	rdb       *redis.Client
	termState string
	locks     []string // keys of lockStates
	call      func(r *script.Request, term script.TermRef) script.Call
}

// prepare resets Redis, and returns the calls.
func (s scriptRun) prepare() (calls []script.Call) {
	ctx := s.t.Context()
	s.rdb.FlushAll(ctx)
	testredis.AgeTerm("tcp", s.rdb.Options().Addr, nil)
	var term script.Term
	locktest.Must[int](s.t)(fmt.Sscan(s.rdb.Get(ctx, "peer:term").Val(), &term.ID, new(int), &term.Began))
	apply := func(commands []string, replacements ...string) {
		for _, command := range commands {
			words := strings.Fields(command)
			for i := range words {
				words[i] = strings.NewReplacer(replacements...).Replace(words[i])
			}
			locktest.Must[any](s.t)(s.rdb.Do(ctx, locktest.Words(words)...).Result())
		}
	}
	apply(termStates[s.termState], "REPLID", term.ID, "NOW", fmt.Sprint(time.Now().UnixMilli()), "~", " ")
	for i, state := range s.locks {
		r := &script.Request{Keys: script.KeysOf("peer:", state), ID: fmt.Sprint("id", i), Meta: "{}", TTL: time.Minute, Claim: time.Minute, Limit: script.Exclusive}
		r.Follow(script.Servers{Count: 1, Assumed: true})
		apply(lockStates[state], "LOCK", r.Keys.Lock, "ID", r.ID)
		calls = append(calls, s.call(r, term.Ref("peer:")))
	}
	return calls
}

func (s scriptRun) eval(source string, args []any) any {
	reply, err := s.rdb.Do(s.t.Context(), append([]any{"eval", source}, args[2:]...)...).Result()
	if err != nil {
		return err
	}
	return reply
}

func (s scriptRun) alone() string {
	var replies []any
	for _, call := range s.prepare() {
		replies = append(replies, s.eval(call.Source, call.Args))
	}
	return s.describe(replies)
}

func (s scriptRun) merged() string {
	calls := s.prepare()
	var all [][]any
	for _, call := range calls {
		all = append(all, call.Args)
	}
	args, source := calls[0].Merger.Merge(all)
	reply := s.eval(source, args)
	replies, ok := reply.([]any)
	if !ok {
		s.t.Fatalf("the merged script returned %v, want a list", reply)
	}
	return s.describe(replies)
}

// describe lists the replies, and all keys with their expiry and contents.
func (s scriptRun) describe(replies []any) string {
	var lines []string
	for i, reply := range replies {
		if err, failed := reply.(error); failed && strings.Contains(err.Error(), "WRONGTYPE") {
			reply = "WRONGTYPE" // the rest names the script
		}
		lines = append(lines, fmt.Sprint(s.locks[i], ": ", reply))
	}
	ctx := s.t.Context()
	for _, key := range slices.Sorted(slices.Values(s.rdb.Keys(ctx, "*").Val())) {
		expiry := s.rdb.PTTL(ctx, key).Val()
		lines = append(lines, fmt.Sprint(key, " ", min(expiry, 48*time.Hour).Round(time.Minute), " ", s.rdb.Get(ctx, key).Val(), s.rdb.ZRange(ctx, key, 0, -1).Val()))
	}
	return clockReading.ReplaceAllString(strings.Join(lines, "\n"), "N")
}

// The model checks the scripts for one lock, so this test extends its result to the merged ones.
func TestMergedScriptsActLikeTheirCallsInTurn(t *testing.T) {
	t.Parallel()
	rdb := locktest.StartRedis(t).Admin()
	notify := script.Notify{Channel: "channel"}
	calls := map[string]func(*script.Request, script.TermRef) script.Call{
		"acquire": func(r *script.Request, _ script.TermRef) script.Call { return r.Acquire(0, notify, 0) },
		"release": func(r *script.Request, _ script.TermRef) script.Call { return r.Release("", 0) },
		"acquire in a trusted term": func(r *script.Request, term script.TermRef) script.Call {
			r.Trusted = &term
			return r.Acquire(0, notify, 0)
		},
		"acquire in a quiet period": func(r *script.Request, _ script.TermRef) script.Call { return r.Acquire(0, notify, time.Hour) },
	}
	compare := func(name, termState string, locks ...string) {
		run := scriptRun{t, rdb, termState, locks, calls[name]}
		isUptime := regexp.MustCompile(`quiet \w+`)
		got, want := isUptime.ReplaceAllString(run.merged(), "quiet"), isUptime.ReplaceAllString(run.alone(), "quiet")
		if got != want {
			t.Errorf("%s, term %s: merged, the calls give\n%s\nwant, as one by one,\n%s", name, termState, got, want)
		}
	}
	states := slices.Sorted(maps.Keys(lockStates))
	for name := range calls {
		compare(name, "old", states...)
		for termState := range termStates {
			compare(name, termState, "free", "own", "held by other")
		}
		for _, state := range states {
			if state != "free" && state != "own too" {
				compare(name, "old", "free", state)
				compare(name, "old", state, "own too")
			}
		}
	}
}
