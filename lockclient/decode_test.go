package lockclient

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/quick"
	"time"
)

// FuzzDecodeText gives any text to all that reads a text of Redis: the answers of the
// scripts, the value of a lock, error replies and INFO.
func FuzzDecodeText(f *testing.F) {
	for _, s := range []string{
		"", "1", "1 5 6", "0 1 250 17 4 a/b/1|4|99|{}", "0 0 -1 0 0 ", "0 -1 0 0 0 x", "1 99999999999999999999 1", "0 1 2", "2 1 2",
		`250 4 -1,7 a/b/1|4|99|{"cmd":"a b"}`, "-2 0 0,0 ", "1 1 , ",
		`a/b/1|4|99|{"node":"a","pid":1,"cmd":"x|y","ttl_ms":5,"shared":true,"via":"agent"}`,
		"|||", "a/b/1|1|253402300800000|{}", "a/b/1|1|-99999999999999|{}", "a|1|2|{]", `%ZZ/b|1|2|{"ttl_ms":-5}`,
		"NOPERM User a has no permissions to run the 'eval' command", "ERR unknown command 'x'",
		"ERR Error running script (call to f_1): @user_script:1: -OOM x", "READONLY x script: 1a, on @user_script:3.",
		"uptime_in_seconds:4294967295\r\nrole:master\r\nslave0:ip=::1,port=1,state=online,lag=9223372037\r\n",
	} {
		f.Add(s, 2)
	}
	f.Fuzz(func(t *testing.T, s string, n int) {
		checkAnswer(t, s)
		checkBeat(t, s, n)
		checkValue(t, s)
		checkRefusal(t, s)
		checkServerInfo(t, s)
	})
}

func checkAnswer(t *testing.T, s string) {
	n := len(s) + 1
	for text, want := range map[string]answer{
		fmt.Sprintf("1 %d %d", n, n+1):                       {held: true, fence: uint64(n), since: int64(n + 1)},
		fmt.Sprintf("0 %d %d %d %d %s", n, n+1, n+2, n+3, s): {position: n, pttl: time.Duration(n+1) * time.Millisecond, place: strconv.Itoa(n + 2), fence: uint64(n + 3), holder: s},
	} {
		if got, ok := decodeAnswer(text); !ok || got != want {
			t.Errorf("%q: got %+v, %v, want %+v", text, got, ok, want)
		}
	}
	a, ok := decodeAnswer(s)
	switch {
	case !ok:
	case a.held && a.fence == 0:
		t.Errorf("%q: held without a fence", s)
	case a.position < 0, a.pttl > MaxAtLeast:
		t.Errorf("%q: got %+v", s, a)
	}
}

// What beat.lua writes is read as it was meant, and what is read survives being written.
func checkBeat(t *testing.T, s string, n int) {
	encode := func(answers []answer) string {
		var positions []string
		for _, a := range answers {
			positions = append(positions, strconv.Itoa(a.position))
		}
		a := answers[0]
		ms := a.pttl.Milliseconds()
		if a.pttl < 0 {
			ms = -1
		}
		return fmt.Sprintf("%d %d %s %s", ms, a.fence, strings.Join(positions, ","), a.holder)
	}
	made := answer{position: max(n, -1), pttl: time.Second, fence: uint64(n), holder: s}
	other := made
	other.position = 3
	cases := [][]answer{{made, other}}
	if answers, ok := decodeBeat(s, n); ok {
		if len(answers) != n {
			t.Fatalf("%q: %d answers for %d", s, len(answers), n)
		}
		cases = append(cases, answers)
	}
	for _, want := range cases {
		if got, ok := decodeBeat(encode(want), len(want)); !ok || !slices.Equal(got, want) {
			t.Errorf("%q: got %+v, %v, want %+v", encode(want), got, ok, want)
		}
	}
}

// Any text survives as a command, and a value that is read survives being written.
func checkValue(t *testing.T, s string) {
	decodeWaiter("a/b/1", s)
	made := Holder{Node: "n", PID: 7, Command: string([]rune(s)), Via: "agent", Since: time.UnixMilli(99).UTC()}
	cases := []value{{id: "a/b/1", fence: 4, holder: made, ttl: time.Second, shared: true}}
	if v, ok := decodeValue(s); ok {
		_ = v.holder.String()
		if _, err := v.holder.Since.MarshalJSON(); err != nil {
			t.Errorf("%q: %v", s, err)
		}
		v.holder.Node = string([]rune(v.holder.Node)) // one from the id need not be UTF-8, as JSON is
		cases = append(cases, v)
	}
	for _, want := range cases {
		h := want.holder
		meta := Config{Node: h.Node, PID: h.PID, Command: h.Command}.meta(want.ttl, want.shared, h.Via)
		if got, ok := decodeValue(encodeValue(want.id, want.fence, h.Since.UnixMilli(), meta)); !ok || got != want || got.ttl < 0 {
			t.Errorf("%q: got %+v, %v, want %+v", s, got, ok, want)
		}
		if w, ok := decodeWaiter(want.id, "9|5|P|x|ch|"+meta); !ok || w != (Waiter{Node: h.Node, PID: h.PID, Command: h.Command, Shared: want.shared}) {
			t.Errorf("%q as a waiter: got %+v, %v, want %+v", s, w, ok, want)
		}
	}
}

// An error reply keeps its error, and one with a known cause names a fix. The first word
// decides, whatever follows it.
func checkRefusal(t *testing.T, s string) {
	said := errors.New(s)
	if cause, fix, err := refused(said, s); !errors.Is(err, said) || cause != CauseOther && fix == "" {
		t.Errorf("%q: got %v, %q, %v", s, cause, fix, err)
	}
	if cause, _, _ := refused(said, "WRONGPASS "+s); cause != CausePassword {
		t.Errorf("WRONGPASS %q: got %v", s, cause)
	}
}

// INFO gives no negative time, and no field that was not asked for.
func checkServerInfo(t *testing.T, s string) {
	if up, ok := uptime(s); ok && up < 0 {
		t.Errorf("%q: up for %v", s, up)
	}
	for _, r := range replicasOf(s) {
		if r.Lag < 0 {
			t.Errorf("%q: got %+v", s, r)
		}
	}
	got := factsOf(s + "\r\nrole:slave\r\nother:x\r\n")
	if got["role"] != "slave" || got["other"] != "" {
		t.Errorf("%q: got %v", s, got)
	}
}

func FuzzDecodeMessage(f *testing.F) {
	f.Add("grant a/b/1 5 6 7 peer:{demo}")
	f.Add("lost a/b/1 5 0 0 peer:{a b}")
	f.Add("ask a/b/1 5 0 0 peer:{demo}")
	f.Add("grant     ")
	f.Fuzz(func(t *testing.T, s string) {
		m, ok := decodeMessage(s)
		if ok && (m.fence == 0 || m.claim < 0 || m.kind != "grant" && m.kind != "lost" && m.kind != "ask") {
			t.Errorf("%q: got %+v", s, m)
		}
		if name, ok := nameOf("peer:", m.key); ok && checkName(name) != nil {
			t.Errorf("%q: bad name %q", s, name)
		}
		want := message{kind: "grant", id: "a/b/1", fence: 5, since: 6, claim: 7 * time.Millisecond, key: lockKeys("peer:", s)[0]}
		got, ok := decodeMessage("grant a/b/1 5 6 7 " + want.key)
		if name, named := nameOf("peer:", got.key); !ok || got != want || named != (checkName(s) == nil) || named && name != s {
			t.Errorf("a grant of %q: got %+v, %v, for %q, %v", s, got, ok, name, named)
		}
	})
}

func FuzzDecodeInfo(f *testing.F) {
	f.Add("5", int64(1), "a/b/1|4|99|{}", int64(20), "c/d/2", "9|5|P|x|ch|{}")
	f.Add("x", int64(-1), "", int64(-1), "", "")
	f.Add("1", int64(1<<62), "", int64(-1), "", "")
	f.Fuzz(func(t *testing.T, fence string, holders int64, v string, pttl int64, id, record string) {
		h := int(uint64(holders) % 3)
		whole := append([]any{fence, int64(h)}, []any{"a/b/1|4|99|{\"ttl_ms\":5}", int64(20), v, pttl}[:2*h]...)
		info, ok := decodeInfo("demo", append(whole, id, record, "last/d/2", "9|5|P|x|ch|{}"))
		if w := len(info.Waiters); !ok || len(info.Holders) != h || w == 0 || info.Waiters[w-1] != (Waiter{Node: "last", Position: w}) ||
			h > 0 && (info.Holder.Node != "a" || info.TTL != 5*time.Millisecond || info.ExpiresIn != 20*time.Millisecond) {
			t.Errorf("%d holders and two waiters: got %+v, %v", h, info, ok)
		}
		for _, reply := range [][]any{
			{fence, holders, v, pttl, id, record},
			{fence, holders, v, pttl},
			{fence, holders, id, record},
			{fence, holders, v},
			{holders, fence},
			{fence},
		} {
			info, ok := decodeInfo("demo", reply)
			if ok && (info.ExpiresIn < 0 || len(info.Holders) > 1) {
				t.Errorf("got %+v", info)
			}
		}
	})
}

// What a script makes of a hold is what the client makes of it.
func TestValueRoundTrip(t *testing.T) {
	if err := quick.Check(func(node string, pid int, command string, fence uint64, ms uint32) bool {
		cfg := Config{Node: node, PID: pid, Command: command}
		node = strings.ToValidUTF8(node, "�")
		s := encodeValue(escapeNode(node)+"/1/2", fence, int64(ms), cfg.meta(time.Second, true, ""))
		v, ok := decodeValue(s)
		return ok && v.fence == fence && v.holder.Since.Equal(time.UnixMilli(int64(ms))) && v.shared && v.ttl == time.Second &&
			v.holder.PID == pid && v.holder.Node == node && v.holder.Command == strings.ToValidUTF8(command, "�")
	}, nil); err != nil {
		t.Error(err)
	}
}

func TestKeys(t *testing.T) {
	for _, name := range []string{"demo", "{", "}", "a{b}c", "100%", "%7B", "ü", "a b", strings.Repeat("{", MaxName)} {
		k := lockKeys("peer:", name)
		if strings.Count(k[0], "{") != 1 || strings.Count(k[0], "}") != 1 || !strings.HasSuffix(k[0], "}") {
			t.Errorf("%q: %q has more than one hash tag", name, k[0])
		}
		for i, suffix := range []string{"", ":f", ":q", ":w", ":h"} {
			if k[i] != k[0]+suffix {
				t.Errorf("%q: key %d is %q, want %q", name, i, k[i], k[0]+suffix)
			}
			if got, ok := nameOf("peer:", k[i]); !ok || got != name {
				t.Errorf("%q: key %q is that of %q, %v", name, k[i], got, ok)
			}
		}
	}
	for _, key := range []string{"", "peer:", "peer:{", "other:{demo}", "peer:{}", "peer:{%zz}", "peer:{%7}", "peer:process:a/b"} {
		if name, ok := nameOf("peer:", key); ok {
			t.Errorf("%q is no lock's, got %q", key, name)
		}
	}
}

func TestParseURL(t *testing.T) {
	for raw, want := range map[string]string{
		"redis://127.0.0.1":             "127.0.0.1:6379",
		"redis://[::1]:7000/2":          "[::1]:7000",
		"redis://[::1]":                 "[::1]:6379",
		"redis://:secret@example.com":   "example.com:6379",
		"rediss://example.com:1":        "example.com:1",
		"unix:///run/redis.sock?db=1":   "/run/redis.sock",
		"redis+sentinel://a,b:1/main/3": "main of a:26379,b:1",
		"rediss+cluster://a:1,b":        "a:1,b:6379",
		"":                              "",
		"redis://a,b":                   "",
		"redis://a:0":                   "",
		"redis://a:65536":               "",
		"redis://a/x":                   "",
		"redis://a/-1":                  "",
		"redis://a?password=x":          "",
		"redis+sentinel://a":            "",
		"redis+cluster://a/1":           "",
		"redis+other://a":               "",
		"unix://host/path":              "",
		"redis:a:1":                     "",
		"redis://a:1/0#note":            "a:1",
		"unix:///run/redis@1/sock":      "/run/redis@1/sock",
		"redis+cluster://a,password=x":  "",
		"unix://":                       "",
		"127.0.0.1:6379":                "",

		"redis+sentinel://a/m?sentinel_password=": "m of a:26379",
	} {
		opt, err := parseURL(raw)
		got := ""
		if err == nil {
			got = address(opt)
		}
		if got != want || err == nil && strings.Contains(got, "secret") {
			t.Errorf("%q: got %q, %v, want %q", raw, got, err, want)
		}
	}
}

// A password that is not escaped is either read whole, or the URL is refused without a part of it.
func TestPasswordInURL(t *testing.T) {
	forms := map[string]string{
		"redis://:%s@h:1/0": "h:1", "rediss://u:%s@h:1": "h:1", "redis+cluster://:%s@h:1,i:1": "h:1,i:1",
		"redis+sentinel://:%s@h:1/m": "m of h:1", "redis+sentinel://h:1/m?sentinel_password=%s": "m of h:1", "unix://:%s@/s": "/s",
	}
	for form, addr := range forms {
		for _, between := range []string{"#", "?", "/", "@", "%", " ", "&", ";", ":", ",", "=", "?%", "?;", "?x=", "@/", "@#", "@?", "/#", "/0#", "/m#"} {
			password := "4711" + between + "Zebra"
			for _, written := range []string{password, strings.ReplaceAll(url.QueryEscape(password), "+", "%20")} {
				raw := fmt.Sprintf(form, written)
				opt, err := parseURL(raw)
				shown, secret := RedactURL(raw)
				if out := fmt.Sprint(shown, err); !secret || strings.Contains(out, "4711") || strings.Contains(out, "Zebra") {
					t.Errorf("%s: shown as %q (secret: %v), error %v", raw, shown, secret, err)
				}
				if err != nil && written != password {
					t.Errorf("%s: %v", raw, err)
				}
				if err == nil && (address(opt) != addr || opt.Password+opt.SentinelPassword != password) {
					t.Errorf("%s: dials %s with %q", raw, address(opt), opt.Password+opt.SentinelPassword)
				}
			}
		}
	}
}

func TestRedactURL(t *testing.T) {
	for raw, want := range map[string]string{
		"redis://127.0.0.1:1/2":                          "redis://127.0.0.1:1/2 false",
		"redis://u@a":                                    "redis://u@a false",
		"redis://u:CANARY@a,b":                           "(malformed, not shown) true",
		"redis://u:CANARY@a":                             "redis://u@a true",
		"rediss://:CANARY@[::1]:7":                       "rediss://[::1]:7 true",
		"redis://u:CAN/ARY@a":                            "(malformed, not shown) true",
		"redis://u:1/CANARY@a":                           "(malformed, not shown) true",
		"redis+sentinel://u:1/CANARY@a":                  "(malformed, not shown) true",
		"redis://u:CAN%ARY@a":                            "(malformed, not shown) true",
		"redis://a?password=CANARY":                      "(malformed, not shown) true",
		"redis+sentinel://u:CANARY@a:1,b/m/2":            "redis+sentinel://u@a:1,b/m/2 true",
		"redis+sentinel://a/m?sentinel_password=CANARY":  "redis+sentinel://a/m true",
		"redis+sentinel://a/m?sentinel_username=s":       "redis+sentinel://a/m?sentinel_username=s false",
		"redis+cluster://u:CANARY@[::1]:7000,[::2]:7001": "redis+cluster://u@[::1]:7000,[::2]:7001 true",
		"unix://u:CANARY@/run/redis.sock?db=1":           "unix://u@/run/redis.sock?db=1 true",
		"redis://:CANARY":                                "(malformed, not shown) false",
		"a:6380,password=CANARY":                         "(malformed, not shown) false",
		"ftp://a":                                        "ftp://a false",
		"":                                               " false",
	} {
		shown, secret := RedactURL(raw)
		if got := fmt.Sprint(shown, " ", secret); got != want {
			t.Errorf("%q: got %q, want %q", raw, got, want)
		}
	}
}

func TestBackoff(t *testing.T) {
	c := &Client{}
	for attempt := range 20 {
		for range 100 {
			if d := c.backoff(attempt); d < 50*time.Millisecond || d > 1500*time.Millisecond {
				t.Fatalf("attempt %d: %v", attempt, d)
			}
		}
	}
}

// Up for 2 may be little more than one second: both ends are rounded down.
func TestUptimeIsTheLeast(t *testing.T) {
	for n, want := range map[string]time.Duration{"0": 0, "1": 0, "2": time.Second, "3600": 3599 * time.Second} {
		if got, ok := uptime("# Server\r\nuptime_in_seconds:" + n + "\r\nuptime_in_days:0\r\n"); got != want || !ok {
			t.Errorf("up for %s: got %v, %v, want %v", n, got, ok, want)
		}
	}
	for _, bad := range []string{"", "uptime_in_seconds:\r\n", "uptime_in_seconds:x\r\n"} {
		if got, ok := uptime(bad); ok {
			t.Errorf("%q: got %v", bad, got)
		}
	}
}
