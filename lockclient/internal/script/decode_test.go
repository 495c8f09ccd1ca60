package script

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/seeds"
)

// FuzzDecodeText feeds arbitrary text to the decoders of Redis replies.
func FuzzDecodeText(f *testing.F) {
	for _, s := range []string{
		"", "1", "1 5 6", "0 1 250 17 4 a/b/1|4|99|{}", "0 0 -1 0 0 ", "0 -1 0 0 0 x", "1 99999999999999999999 1", "0 1 2", "2 1 2",
		`250 4 -1,7 a/b/1|4|99|{"cmd":"a b"}`, "-2 0 0,0 ", "1 1 , ", "quiet -1 5", `slots 2 {"node":"a"}`,
		`a/b/1|4|99|{"node":"a","pid":1,"cmd":"x|y","ttl_ms":5,"shared":true,"via":"agent"}`,
		"|||", "a/b/1|1|253402300800000|{}", "a/b/1|1|-99999999999999|{}", "a|1|2|{]", `%ZZ/b|1|2|{"ttl_ms":-5}`,
	} {
		f.Add(s, 2)
	}
	seeds.Add(f)
	f.Fuzz(func(t *testing.T, s string, n int) {
		checkAnswer(t, s)
		checkBeat(t, s, n)
		checkValue(t, s)
	})
}

func checkAnswer(t *testing.T, s string) {
	n := len(s) + 1
	for text, want := range map[string]Answer{
		fmt.Sprintf("1 %d %d", n, n+1):                       {Held: true, Fence: uint64(n), Since: int64(n + 1)},
		fmt.Sprintf("0 %d %d %d %d %s", n, n+1, n+2, n+3, s): {Position: n, ExpiresIn: time.Duration(n+1) * time.Millisecond, Ticket: uint64(n + 2), Fence: uint64(n + 3), Holder: s},
	} {
		if got, err := DecodeAnswer(text); err != nil || got != want {
			t.Errorf("%q: DecodeAnswer = %+v, %v, want %+v", text, got, err, want)
		}
	}
	a, err := DecodeAnswer(s)
	q, ok := errors.AsType[*MinUptimeError](err)
	negativeUptime := ok && q.Uptime < 0
	heldWithoutFence := a.Held && a.Fence == 0
	if negativeUptime || heldWithoutFence || a.Position < 0 || a.ExpiresIn > maxDuration {
		t.Errorf("%q: DecodeAnswer = %+v, %v, want fields within their ranges", s, a, err)
	}
}

// checkBeat checks that heartbeat replies survive an encode and decode round trip.
func checkBeat(t *testing.T, s string, n int) {
	encode := func(answers []Answer) string {
		var positions []string
		for _, a := range answers {
			positions = append(positions, strconv.Itoa(a.Position))
		}
		a := answers[0]
		ms := a.ExpiresIn.Milliseconds()
		if a.ExpiresIn < 0 {
			ms = -1
		}
		return fmt.Sprintf("%d %d %s %s", ms, a.Fence, strings.Join(positions, ","), a.Holder)
	}
	made := Answer{Position: max(n, -1), ExpiresIn: time.Second, Fence: uint64(n), Holder: s}
	other := made
	other.Position = 3
	cases := [][]Answer{{made, other}}
	if answers, err := DecodeHeartbeat(s, n); err == nil {
		if len(answers) != n {
			t.Fatalf("DecodeHeartbeat(%q) returned %d answers, want %d", s, len(answers), n)
		}
		cases = append(cases, answers)
	}
	for _, want := range cases {
		if got, err := DecodeHeartbeat(encode(want), len(want)); err != nil || !slices.Equal(got, want) {
			t.Errorf("%q: DecodeHeartbeat = %+v, %v, want %+v", encode(want), got, err, want)
		}
	}
}

// checkValue checks that lock values survive an encode and decode round trip, with any text as the
// node and command.
func checkValue(t *testing.T, s string) {
	text := string([]rune(s)) // JSON is UTF-8
	cases := []Value{{Meta{"n" + text, 7, 4090, text, "job", 1000, true, "agent", 3}, EscapeNode(s) + "/b/1", 4, time.UnixMilli(99).UTC()}}
	if v, ok := DecodeValue(s); ok {
		if _, err := v.Since.MarshalJSON(); err != nil || v.TTL() < 0 {
			t.Errorf("%q: decoded value = %+v, %v, want a valid time and no negative TTL", s, v, err)
		}
		v.Node = string([]rune(v.Node))
		cases = append(cases, v)
	}
	for _, want := range cases {
		r := Request{ID: want.ID, Meta: want.Encode()}
		if got, ok := DecodeValue(r.Value(want.Fence, want.Since.UnixMilli())); !ok || got != want {
			t.Errorf("%q: DecodeValue = %+v, %v, want %+v", s, got, ok, want)
		}
		if got, err := DecodeState([]any{"1", int64(0), r.ID, "9|5|P|x|ch|" + r.Meta}); err != nil || !slices.Equal(got.Waiters, []Meta{want.Meta}) {
			t.Errorf("DecodeState with the waiter metadata %q = %+v, %v; want one waiter with the Meta of %+v", s, got, err, want)
		}
	}
}

func FuzzDecodeMessage(f *testing.F) {
	f.Add("grant a/b/1 5 6 7 peer:{demo}")
	f.Add("lost a/b/1 5 0 0 peer:{a b}")
	f.Add("ask a/b/1 5 0 0 peer:{demo}")
	f.Add("grant     ")
	seeds.Add(f)
	f.Fuzz(func(t *testing.T, s string) {
		m, ok := DecodeMessage(s)
		knownKind := m.Kind == KindGrant || m.Kind == KindLost || m.Kind == KindRetry
		if ok && (m.Fence == 0 || m.Claim < 0 || !knownKind) {
			t.Errorf("%q: decoded message = %+v, want a fence, a known kind and no negative claim", s, m)
		}
		want := Message{Kind: KindGrant, ID: "a/b/1", Fence: 5, Since: 6, Claim: 7 * time.Millisecond, Key: KeysOf("peer:", s).Lock}
		got, ok := DecodeMessage("grant a/b/1 5 6 7 " + want.Key)
		if name, named := NameOf("peer:", got.Key); !ok || got != want || !named || name != s {
			t.Errorf("grant for lock %q: DecodeMessage = %+v, %v and NameOf = %q, %v, want the original message and name", s, got, ok, name, named)
		}
		want.Evidence = Term{ID: "ab", Evicted: 1, Began: 2}.Evidence()
		if got, _ := DecodeMessage("grant a/b/1 5 6 7 " + want.Key + " ab 1 2"); got != want {
			t.Errorf("grant with evidence for lock %q: DecodeMessage = %+v, want %+v", s, got, want)
		}
	})
}

func FuzzDecodeInfo(f *testing.F) {
	f.Add("5", int64(1), "a/b/1|4|99|{}", int64(20), "c/d/2", "9|5|P|x|ch|{}")
	f.Add("x", int64(-1), "", int64(-1), "", "")
	f.Add("1", int64(1<<62), "", int64(-1), "", "")
	seeds.Add(f)
	f.Fuzz(func(t *testing.T, fence string, holders int64, v string, pttl int64, id, record string) {
		h := int(uint64(holders) % 3)
		whole := append([]any{fence, int64(h)}, []any{`a/b/1|4|99|{"ttl_ms":5}`, int64(20), v, pttl}[:2*h]...)
		s, err := DecodeState(append(whole, id, record, "last/d/2", "9|5|P|x|ch|{}"))
		wrongFirstHold := len(s.Holds) > 0 &&
			(s.Holds[0].Node != "a" || s.Holds[0].TTL() != 5*time.Millisecond || s.Holds[0].ExpiresIn != 20*time.Millisecond)
		if w := len(s.Waiters); err != nil || len(s.Holds) != h || w == 0 || s.Waiters[w-1] != (Meta{Node: "last"}) || wrongFirstHold {
			t.Errorf("%d holders and two waiters: DecodeState = %+v, %v, want all of them", h, s, err)
		}
		for _, reply := range [][]any{
			{fence, holders, v, pttl, id, record},
			{fence, holders, v, pttl},
			{fence, holders, id, record},
			{fence, holders, v},
			{holders, fence},
			{fence},
		} {
			if s, _ := DecodeState(reply); len(s.Holds) > 2 || slices.ContainsFunc(s.Holds, func(h Hold) bool { return h.ExpiresIn < 0 }) {
				t.Errorf("DecodeState = %+v, want at most 2 holds and no negative expiry", s)
			}
		}
	})
}

func TestKeysShareAHashTagAndMapBackToTheName(t *testing.T) {
	for _, name := range []string{"demo", "{", "}", "a{b}c", "100%", "%7B", "ü", "a b", strings.Repeat("{", 512)} {
		var k []string
		for _, key := range KeysOf("peer:", name).all {
			k = append(k, key.(string))
		}
		if strings.Count(k[0], "{") != 1 || strings.Count(k[0], "}") != 1 || !strings.HasSuffix(k[0], "}") {
			t.Errorf("%q: %q has more than one hash tag", name, k[0])
		}
		for i, suffix := range []string{"", ":f", ":q", ":w", ":h"} {
			if k[i] != k[0]+suffix {
				t.Errorf("%q: key %d is %q, want %q", name, i, k[i], k[0]+suffix)
			}
			if got, ok := NameOf("peer:", k[i]); !ok || got != name {
				t.Errorf("lock %q: NameOf(%q) = %q, %v, want the lock's name", name, k[i], got, ok)
			}
		}
	}
	for _, key := range []string{"", "peer:", "peer:{", "other:{demo}", "peer:{%zz}", "peer:{%7}", "peer:process:a/b"} {
		if name, ok := NameOf("peer:", key); ok {
			t.Errorf("NameOf(%q) = %q, want no match", key, name)
		}
	}
}
