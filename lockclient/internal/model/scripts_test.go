package model_test

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"

	"github.com/peerhq/peer/lockclient/internal/locktest"
)

var update = flag.Bool("update", false, "write what the scripts do to testdata/scripts")

// TestScriptsProduceTheRecordedOutputForEachScenario runs the scenarios in testdata/scripts on the embedded Redis with a frozen clock.
// They cover what the model omits, such as shared holds and millisecond timing. A step is one of
// these lines:
//
//	acquire a/1, 900, m, x 0 0 p a    a script and its arguments; its keys are lock f q w h
//	DEL w                             a Redis command
//	after 100ms                       time passes
//
// The indented lines below a step show its reply, the published messages and the changed keys.
// Processes a, b and c each subscribe to the channel with their name.
func TestScriptsProduceTheRecordedOutputForEachScenario(t *testing.T) {
	files, err := filepath.Glob("testdata/scripts/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("found no scenarios in testdata/scripts: %v", err)
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			want := string(locktest.Must[[]byte](t)(os.ReadFile(file)))
			s := newScenario(t)
			var got strings.Builder
			for line := range strings.Lines(want) {
				if strings.HasPrefix(line, "\t") {
					continue
				}
				got.WriteString(line)
				if step := strings.TrimSpace(line); step != "" && step[0] != '#' {
					for _, effect := range s.step(t, step) {
						got.WriteString("\t" + strings.TrimSpace(effect) + "\n")
					}
				}
				if !*update && !strings.HasPrefix(want, got.String()) {
					break
				}
			}
			if *update {
				if err := os.WriteFile(file, []byte(got.String()), 0o644); err != nil {
					t.Fatal(err)
				}
			} else if got.String() != want {
				t.Errorf("the scenario's output changed; -update and git diff show the difference. Got:\n%s", &got)
			}
		})
	}
}

var scenarioKeys = []string{"lock", "f", "q", "w", "h"}

// A scenario is an embedded Redis with a controlled clock, on which scripts run step by step.
type scenario struct {
	*replayServer
	now time.Time
}

func newScenario(t *testing.T) *scenario {
	// Start just before the hour, at a time whose microsecond part has fewer than six digits.
	s := &scenario{newReplayServer(t, true), time.UnixMicro(3599_090_000)}
	s.mini.SetTime(s.now)
	for _, channel := range []string{"a", "b", "c"} {
		if err := s.sub.Subscribe(t.Context(), channel); err != nil {
			t.Fatal(err)
		}
		if err := s.confirmed(); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

// step takes a step, and returns its effects.
func (s *scenario) step(t *testing.T, step string) []string {
	verb, rest, _ := strings.Cut(step, " ")
	switch verb {
	case "after":
		d := locktest.Must[time.Duration](t)(time.ParseDuration(rest))
		s.now = s.now.Add(d)
		s.mini.SetTime(s.now)
		s.mini.FastForward(d)
		return nil
	case strings.ToUpper(verb):
		locktest.Must[any](t)(s.rdb.Do(t.Context(), locktest.Words(strings.Fields(step))...).Result())
		return nil
	}
	var args []any
	for arg := range strings.SplitSeq(rest+" ", ", ") {
		args = append(args, strings.TrimSpace(arg))
	}
	if verb == "inspect" && rest == "" {
		args = nil
	}
	keys := scenarioKeys
	if verb == "renewshared" {
		keys = keys[4:]
	}
	before := describeKeys(s.mini)
	answer := locktest.Must[any](t)(s.rdb.Eval(t.Context(), source(t, verb+".lua", nil), keys, args...).Result())
	effects := []string{fmt.Sprint("= ", answer)}
	s.mini.Publish(replayMarker, "0")
	for _, message := range locktest.Must[[]string](t)((&replayBatch{s: s.replayServer}).heard(t.Context(), 0)) {
		effects = append(effects, "to "+message)
	}
	for i, key := range describeKeys(s.mini) {
		if key != before[i] {
			effects = append(effects, key)
		}
	}
	return effects
}

// describeKeys returns a line for each of scenarioKeys, with its value and its time to live.
func describeKeys(m *miniredis.Miniredis) (lines []string) {
	for _, key := range scenarioKeys {
		var line strings.Builder
		line.WriteString(key + ":")
		switch m.Type(key) {
		case "string":
			value, _ := m.Get(key)
			line.WriteString(" " + value)
		case "zset":
			members, _ := m.ZMembers(key)
			for _, member := range members {
				score, _ := m.ZScore(key, member)
				line.WriteString(" " + member + "@" + strconv.FormatFloat(score, 'f', -1, 64))
			}
		case "hash":
			fields, _ := m.HKeys(key)
			for _, field := range fields {
				line.WriteString(" " + field + "=" + m.HGet(key, field))
			}
		default:
			line.WriteString(" gone")
		}
		if ttl := m.TTL(key); ttl != 0 {
			line.WriteString(" for " + ttl.String())
		}
		lines = append(lines, line.String())
	}
	return lines
}

// A renewal that arrives after the release does not shorten the AtLeast period.
func TestLateRenewalDoesNotShortenMinimumHoldTime(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		renew := source(t, "renew.lua", nil)
		a := w.Client("a")
		rdb := w.Admin()
		l := locktest.HoldAtLeast(t, a, "demo", time.Hour)
		const key = "peer:{demo}"
		id, _, _ := strings.Cut(rdb.Get(t.Context(), key).Val(), "|")
		if err := l.Release(t.Context()); err != nil {
			t.Fatal(err)
		}
		if _, err := rdb.Eval(t.Context(), renew, []string{key}, id, 15000).Result(); err != nil || id == "" {
			t.Fatalf("running renew.lua for holder ID %q: error = %v, want a nonempty ID and no error", id, err)
		}
		if left := rdb.PTTL(t.Context(), key).Val(); left < 59*time.Minute {
			t.Errorf("the lock expires in %v, want an hour", left)
		}
	})
}

// Fences must work on Redis 6.0, which lacks the GET option of SET. An unknown option simulates
// that.
func TestFencingTokenWorksIfRedisSETLacksTheGETOption(t *testing.T) {
	s := newScenario(t)
	acquire := source(t, "acquire.lua", &scriptBug{"Redis 6.0", "raisefence.lua", "counter_ms, 'GET')", "counter_ms, 'UNKNOWN')"})
	for _, want := range []string{"3599090000", "3599090001"} { // the clock is frozen
		locktest.Must[any](t)(s.rdb.Eval(t.Context(), acquire, scenarioKeys, "a/1", 900, "m", "x 0 0 p a").Result())
		if got, _ := s.mini.Get("f"); got != want || s.mini.TTL("f") != locktest.FenceLife {
			t.Errorf("fence key = %s with TTL %v, want %s with TTL %v", got, s.mini.TTL("f"), want, locktest.FenceLife)
		}
		s.mini.Del("lock")
	}
}
