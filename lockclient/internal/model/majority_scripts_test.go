package model_test

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/lockclient/internal/locktest"
	"github.com/peerhq/peer/lockclient/internal/script"
)

// trioTick is so long that the real time which passes during a call does not count.
const trioTick = time.Hour

var (
	trio     = script.Servers{Count: 3}
	trioTerm = script.TermQuery{Prefix: "peer:", Servers: trio}
)

// A trioReplay runs the model's calls with the real scripts.
type trioReplay struct {
	t     *testing.T
	rdb   *redis.Client
	id    string // the server's replication id
	limit int    // a semaphore with one slot must behave like the lock
	keys  script.Keys
}

// Every call that the search has made, in every state of a server, has the model's result with the real
// scripts on redis-server.
func TestMajorityModelMatchesTheRealLuaScripts(t *testing.T) {
	slow.Simulation(t)
	rdb := locktest.StartUnusedRedis(t).Admin()
	id := rdb.InfoMap(t.Context(), "replication").Item("Replication", "master_replid")
	long := time.Now().Add(-10 * trioTick).UnixMilli()
	invalidRecords := []string{
		"",
		fmt.Sprint(strings.Repeat("0", len(id)), " 3 ", long),
		fmt.Sprint(id, " 2 ", long),
		fmt.Sprint(id, " 3 ", time.Now().Add(trioTick).UnixMilli()),
	}
	answers := map[string]int{}
	for _, limit := range []int{script.Exclusive, 1} {
		r := trioReplay{t, rdb, id, limit, script.KeysOf("peer:", "model")}
		for call := range soundTrio().calls {
			records := invalidRecords
			if call.termAge != noRecord {
				records = []string{fmt.Sprint(id, " 3 ", time.Now().Add(-time.Duration(call.termAge)*trioTick).UnixMilli())}
			}
			for _, record := range records {
				r.store(call.hold, record)
				got := trioResult{answer: r.run(call)}
				got.hold, got.termAge = r.load(record, call.termAge)
				if want := call.run(newFence, ""); got != want {
					t.Fatalf("with the limit %d and the record %q, %+v has the result %+v, want %+v", limit, record, call, got, want)
				}
				answers[got.answer]++
			}
		}
	}
	t.Log("answers compared:", answers)
	if len(answers) != 4 {
		t.Errorf("the calls had the answers %v, want all four", answers)
	}
}

// newFence stands for any fence that the server has taken from its clock.
const newFence = 100

func (r trioReplay) request(client int8) *script.Request {
	return &script.Request{Keys: r.keys, ID: fmt.Sprint("n/", client), Meta: traceMeta, TTL: trioTTL * trioTick, Limit: r.limit, Servers: trio.Count}
}

func (r trioReplay) do(args ...any) any {
	r.t.Helper()
	return locktest.Must[any](r.t)(r.rdb.Do(r.t.Context(), args...).Result())
}

func (r trioReplay) eval(call script.Call) any {
	r.t.Helper()
	return r.do(append([]any{"EVAL", call.Source}, call.Args[2:]...)...)
}

// store replaces the server's data.
func (r trioReplay) store(hold trioHold, record string) {
	r.do("FLUSHALL")
	if record != "" {
		r.do("SET", script.TermKey("peer:"), record)
	}
	value := r.request(hold.holder).Value(uint64(hold.fence), 1)
	left := time.Duration(hold.left) * trioTick
	switch {
	case hold.holder == 0:
	case r.limit == script.Exclusive:
		r.do("SET", r.keys.Lock, value, "PX", left.Milliseconds())
	default:
		r.do("ZADD", r.keys.Lock+":h", time.Now().Add(left).UnixMilli(), value)
	}
}

// run runs call's script, and returns its answer in the model's terms.
func (r trioReplay) run(call trioCall) string {
	request := r.request(call.client)
	notify := script.Notify{Channel: traceChannel + "n"}
	yes := false
	switch call.script {
	case scriptRecord:
		r.eval(trioTerm.Record("f00d")) // the id of an earlier term must have no effect
		if term := locktest.Must[script.Term](r.t)(script.DecodeTerm(r.eval(trioTerm.Probe()))); (term.Began == 0) != (call.termAge == noRecord) {
			r.t.Fatalf("before %+v, the term is %+v", call, term)
		}
		yes = locktest.Must[script.Term](r.t)(script.DecodeTerm(r.eval(trioTerm.Record(r.id)))).Began != 0
	case scriptRenew:
		yes = r.eval(request.Renew(request.Value(uint64(call.hold.fence), 1))) == int64(1)
	case scriptHandOver:
		limit := strings.Replace(strconv.Itoa(r.limit), "-1", "x", 1)
		r.do("ZADD", r.keys.Lock+":q", 1, request.ID)
		r.do("HSET", r.keys.Lock+":w", request.ID,
			fmt.Sprintf("%d|%d|p|%s|%s|%s", time.Now().Add(trioTick).UnixMilli(), request.TTL.Milliseconds(), limit, notify.Channel, traceMeta))
		r.eval(r.keys.Heartbeat(notify, []string{request.ID}, func(int) bool { return false }, ""))
		yes = r.do("EXISTS", r.keys.Lock+":q") == int64(0)
	case scriptAcquire:
		if r.limit != script.Exclusive && call.hold.holder == call.client { // a refusal removes only a shared hold that the request names
			request.HandedOver = request.Value(uint64(call.hold.fence), 1)
		}
		answer, err := script.DecodeAnswer(r.eval(request.AcquireAgain(0, notify, 0)))
		switch {
		case errors.As(err, new(*script.YoungTermError)):
			return answerPaused
		case errors.As(err, new(*script.UnrecordedTermError)):
			return answerUnrecorded
		}
		yes = locktest.Must[script.Answer](r.t)(answer, err).Held
	}
	if yes {
		return answerYes
	}
	return answerNo
}

// load reads the server's data. The term had record and age before the call.
func (r trioReplay) load(record string, age int8) (hold trioHold, termAge int8) {
	ctx := r.t.Context()
	ticks := func(d time.Duration) int8 { return int8(d.Round(trioTick) / trioTick) }
	termAge = age
	if stored := r.rdb.Get(ctx, script.TermKey("peer:")).Val(); stored != record {
		var began int64
		if _, err := fmt.Sscanf(stored, r.id+" 3 %d", &began); err != nil {
			r.t.Fatalf("the record of the term is %q: %v", stored, err)
		}
		termAge = ticks(time.Since(time.UnixMilli(began)))
	}
	value := r.rdb.Get(ctx, r.keys.Lock).Val()
	left := r.rdb.PTTL(ctx, r.keys.Lock).Val()
	for _, shared := range r.rdb.ZRangeWithScores(ctx, r.keys.Lock+":h", 0, -1).Val() {
		if value != "" {
			r.t.Fatalf("the lock has two holds: %s and %s", value, shared.Member)
		}
		value = shared.Member.(string)
		left = time.Until(time.UnixMilli(int64(shared.Score)))
	}
	var fence int64
	if _, err := fmt.Sscanf(cmp.Or(value, "n/0|0|"), "n/%d|%d|", &hold.holder, &fence); err != nil {
		r.t.Fatalf("the hold is %q: %v", value, err)
	}
	hold.fence = int8(min(fence, newFence))
	hold.left = ticks(left)
	return hold, termAge
}
