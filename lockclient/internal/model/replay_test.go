package model_test

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// A replayServer replays model traces with the real scripts. The embedded Redis runs them unchanged
// with a fake clock. On redis-server they read the time from a key, and each tick shortens the
// lock's TTL.
type replayServer struct {
	mini    *miniredis.Miniredis // nil for redis-server
	rdb     *redis.Client
	sub     *redis.PubSub
	hashes  map[string]string
	listens [modelClients]bool
}

const (
	replayClock  = "clock" // the key with the time
	replayMarker = "marker"
	replayWait   = 3 * time.Second
)

// The test's own scripts.
var replayScripts = map[string]string{
	"look": `
local out = {redis.call('GET', KEYS[1]) or '', redis.call('PTTL', KEYS[1]), redis.call('GET', KEYS[2]) or '',
  redis.call('HLEN', KEYS[4]), redis.call('PTTL', KEYS[3]), redis.call('PTTL', KEYS[4])}
local queue = redis.call('ZRANGE', KEYS[3], 0, -1, 'WITHSCORES')
for i = 1, #queue, 2 do
  out[#out + 1] = queue[i]
  out[#out + 1] = queue[i + 1]
  out[#out + 1] = redis.call('HGET', KEYS[4], queue[i]) or ''
end
return out`,
	"tick": `
local left = redis.call('PTTL', KEYS[1])
if left >= 0 then
  left = left - ARGV[1]
  if left > 0 then redis.call('PEXPIRE', KEYS[1], left) else redis.call('DEL', KEYS[1]) end
end
return 0`,
	// Copies the first lock's keys (from KEYS[1]) to the second lock's (from KEYS[6]).
	"copy": `
for i = 1, 4 do
  local from, to = KEYS[i], KEYS[i + 5]
  redis.call('DEL', to)
  local left = redis.call('PTTL', from)
  if i < 3 then
    local v = redis.call('GET', from)
    if v then redis.call('SET', to, v) end
  elseif i == 3 then
    local v = redis.call('ZRANGE', from, 0, -1, 'WITHSCORES')
    for j = 1, #v, 2 do redis.call('ZADD', to, v[j + 1], v[j]) end
  else
    local v = redis.call('HGETALL', from)
    for j = 1, #v, 2 do redis.call('HSET', to, v[j], v[j + 1]) end
  end
  if left > 0 then redis.call('PEXPIRE', to, left) end
end
return 0`,
}

// replayFiles maps each modelScript to its file name.
var replayFiles = [...]string{"", "acquire", "acquire", "release", "renew", "leave", "beat", "force"}

func newReplayServer(t *testing.T, embedded bool) *replayServer {
	s := &replayServer{}
	var addr string
	if embedded {
		s.mini = miniredis.NewMiniRedis()
		if err := s.mini.StartAddr("127.0.0.1:0"); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(s.mini.Close)
		addr = s.mini.Addr()
	} else {
		addr = locktest.StartRedis(t).Addr
	}
	s.rdb = redis.NewClient(&redis.Options{Addr: addr, Protocol: 2, PoolSize: 2, ReadTimeout: replayWait})
	t.Cleanup(func() { s.rdb.Close() })
	s.sub = s.rdb.Subscribe(t.Context(), replayMarker)
	t.Cleanup(func() { s.sub.Close() })
	if err := s.confirmed(); err != nil {
		t.Fatal(err)
	}
	return s
}

// A scriptBug is an edit that plants a bug in a script.
type scriptBug struct{ what, file, old, new string }

// source returns the script's text with its includes expanded and bug applied.
func source(t testing.TB, file string, bug *scriptBug) string {
	t.Helper()
	dir := "../script"
	if file == "fencecheck.lua" {
		dir = "../.."
	}
	b, err := os.ReadFile(filepath.Join(cmp.Or(os.Getenv("MUTANT_DIR"), dir), file)) // see .ci/mutate.go
	if err != nil {
		t.Fatal(err)
	}
	text := string(b)
	if bug != nil && bug.file == file {
		if n := strings.Count(text, bug.old); n != 1 {
			t.Fatalf("%s contains %q %d times, want once: fix the table of planted bugs", file, bug.old, n)
		}
		text = strings.Replace(text, bug.old, bug.new, 1)
	}
	var out strings.Builder
	for line := range strings.Lines(text) {
		if include, ok := strings.CutPrefix(strings.TrimSpace(line), "--#include "); ok {
			out.WriteString(source(t, include, bug))
		} else {
			out.WriteString(line)
		}
	}
	return out.String()
}

// load loads the scripts into the server, with bug applied.
func (s *replayServer) load(t testing.TB, bug *scriptBug) {
	t.Helper()
	s.hashes = map[string]string{}
	know := func(name, text string) {
		hash, err := s.rdb.ScriptLoad(t.Context(), text).Result()
		if err != nil {
			t.Fatalf("loading script %s failed: %v", name, err)
		}
		s.hashes[name] = hash
	}
	for name, text := range replayScripts {
		know(name, text)
	}
	for _, name := range []string{"acquire", "release", "renew", "leave", "beat", "force", "inspect"} {
		text := source(t, name+".lua", bug)
		if s.mini == nil {
			n := strings.Count(text, "'TIME'")
			clock := "(function() local t = redis.call('GET', '" + replayClock + "') return {string.sub(t, 1, -7), '' .. tonumber(string.sub(t, -6))} end)()"
			text = strings.ReplaceAll(text, "redis.call('TIME')", clock)
			text = strings.ReplaceAll(text, "call('TIME')", clock)
			unknownSpelling := n == 0 && strings.Contains(text, "TIME")
			if strings.Contains(text, "'TIME'") || unknownSpelling {
				t.Fatalf("%s.lua reads the time in a way that the test does not know", name)
			}
		}
		know(name, text)
	}
}

func (s *replayServer) confirmed() error {
	for {
		msg, err := s.sub.ReceiveTimeout(context.Background(), replayWait)
		if err != nil {
			return err
		}
		if _, ok := msg.(*redis.Subscription); ok {
			return nil
		}
	}
}

// listen subscribes to the channels of exactly the clients selected in who.
func (s *replayServer) listen(ctx context.Context, who [modelClients]bool) error {
	for i := range who {
		if s.listens[i] == who[i] {
			continue
		}
		change := s.sub.Subscribe
		if !who[i] {
			change = s.sub.Unsubscribe
		}
		if err := change(ctx, traceChannel+"n"+strconv.Itoa(i)); err != nil {
			return err
		}
		if err := s.confirmed(); err != nil {
			return err
		}
		s.listens[i] = who[i]
	}
	return nil
}

func traceKeys(base string) []string {
	return []string{base, base + ":f", base + ":q", base + ":w", base + ":h"}
}

// A replayBatch is a group of steps sent in one pipeline.
type replayBatch struct {
	s     *replayServer
	pipe  redis.Pipeliner
	r     *modelTrace
	asked []replayAsked
}

type replayAsked struct {
	at                  int // moment
	answer, look, state *redis.Cmd
}

// replay replays r, and returns an error if the server disagrees with the model.
func (s *replayServer) replay(r *modelTrace) error {
	ctx := context.Background()
	if err := s.listen(ctx, [modelClients]bool{}); err != nil {
		return err
	}
	b := &replayBatch{s: s, r: r, pipe: s.rdb.Pipeline()}
	b.pipe.FlushAll(ctx)
	b.clock(ctx, traceBegin)
	micros := int64(traceBegin)
	for i := range r.moments {
		m := &r.moments[i]
		ran := m.effect.call.script != callNone
		if ran {
			b.run(ctx, i)
			b.look(ctx, i)
		}
		if m.step.op == opLose {
			b.pipe.Del(ctx, traceKeys(traceKey)...)
		}
		if m.micros != micros {
			if err := b.pass(ctx, m.step.op == opTick, m.micros); err != nil {
				return err
			}
			micros = m.micros
			if !ran {
				b.look(ctx, i)
			}
		}
		if m.listens != s.listens {
			if err := b.flush(ctx); err != nil {
				return err
			}
			if err := s.listen(ctx, m.listens); err != nil {
				return err
			}
		}
	}
	return b.flush(ctx)
}

// clock sets the server's clock.
func (b *replayBatch) clock(ctx context.Context, micros int64) {
	if b.s.mini != nil {
		b.s.mini.SetTime(time.UnixMicro(micros))
		return
	}
	b.pipe.Set(ctx, replayClock, micros, 0)
}

// pass advances the clock to micros, and also ages the keys if tick is true.
func (b *replayBatch) pass(ctx context.Context, tick bool, micros int64) error {
	if b.s.mini != nil {
		if err := b.flush(ctx); err != nil {
			return err
		}
	}
	b.clock(ctx, micros)
	switch {
	case tick && b.s.mini != nil:
		b.s.mini.FastForward(tickMillis * time.Millisecond)
	case tick:
		b.pipe.EvalSha(ctx, b.s.hashes["tick"], []string{traceKey}, tickMillis)
	}
	return nil
}

// run queues the script call for moment i.
func (b *replayBatch) run(ctx context.Context, i int) {
	m := &b.r.moments[i]
	e := &m.effect
	keys := traceKeys(traceKey)
	shadow := traceKeys("shadow")
	if e.failover {
		b.pipe.EvalSha(ctx, b.s.hashes["copy"], slices.Concat(keys, shadow))
	}
	name := replayFiles[e.call.script]
	args := make([]any, 0, 8)
	for _, a := range m.args {
		args = append(args, a)
	}
	b.asked = append(b.asked, replayAsked{at: i, answer: b.pipe.EvalSha(ctx, b.s.hashes[name], keys, args...)})
	if e.failover {
		b.pipe.EvalSha(ctx, b.s.hashes["copy"], slices.Concat(shadow, keys))
	}
}

// look queues a read of the keys after moment i, and a marker that ends that moment's messages.
func (b *replayBatch) look(ctx context.Context, i int) {
	if n := len(b.asked); n == 0 || b.asked[n-1].at != i {
		b.asked = append(b.asked, replayAsked{at: i})
	}
	a := &b.asked[len(b.asked)-1]
	a.look = b.pipe.EvalSha(ctx, b.s.hashes["look"], traceKeys(traceKey))
	a.state = b.pipe.EvalSha(ctx, b.s.hashes["inspect"], traceKeys(traceKey))
	b.pipe.Publish(ctx, replayMarker, strconv.Itoa(i))
}

// flush sends the queued commands and compares the replies with the model.
func (b *replayBatch) flush(ctx context.Context) error {
	if b.pipe.Len() == 0 {
		return nil
	}
	_, err := b.pipe.Exec(ctx)
	var reply redis.Error
	if err != nil && !errors.As(err, &reply) {
		return err
	}
	asked := b.asked
	b.asked = nil
	var differ error
	for _, a := range asked {
		if err := b.compare(ctx, a); err != nil && differ == nil {
			differ = err
		}
	}
	return differ
}
