package redisadmin

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/base/private"
)

// cleanSwitch returns the evidence of a switch from a to b, after which these servers were asked.
func cleanSwitch(servers int, asked ...string) evidence {
	e := evidence{
		term: private.Term{ID: "old", Servers: servers, FullSyncs: 2}, old: "a", successor: "b",
		before: map[string]node{}, after: map[string]node{},
	}
	for _, name := range asked {
		e.before[name] = node{label: name, info: map[string]string{"run_id": name, "redis_version": "7.0.15", "slave_read_only": "1"}}
		e.after[name] = node{label: name, info: map[string]string{
			"run_id": name, "role": "slave", "master_replid": "new", "master_replid2": "old", "sync_full": "2",
		}}
	}
	e.after["b"].info["role"] = "master"
	return e
}

func setClock(nodes map[string]node, name string, atLeast, atMost time.Duration) {
	n := nodes[name]
	n.clock = clockOffset{atLeast, atMost}
	nodes[name] = n
}

func TestTermIsTransferredOnlyIfAllChecksPass(t *testing.T) {
	const ms = time.Millisecond
	three := func() evidence { return cleanSwitch(3, "a", "b") }
	five := func() evidence { return cleanSwitch(5, "a", "b", "c") }
	after := func(name, field, value string) func(evidence) {
		return func(e evidence) { e.after[name].info[field] = value }
	}
	before := func(name, field, value string) func(evidence) {
		return func(e evidence) { e.before[name].info[field] = value }
	}
	unchanged := func(evidence) {}
	for name, tt := range map[string]struct {
		evidence evidence
		change   func(evidence)
		want     string
	}{
		"three servers": {three(), unchanged, "after 0s"},
		"five servers":  {five(), unchanged, "after 0s"},

		"a full sync from the old primary": {three(), after("a", "sync_full", "3"), "never: a replica has needed a full sync"},
		"the successor has restarted":      {three(), after("b", "run_id", "other"), "never: b has restarted"},
		"it has followed a third primary":  {three(), after("b", "master_replid2", "third"), "never: b has restarted, or has followed"},
		"it has been demoted":              {three(), after("b", "role", "slave"), "not yet: b does not respond as the primary"},
		"it was not asked before":          {three(), func(e evidence) { delete(e.before, "b") }, "never: this command could not"},
		"it was writable":                  {three(), before("b", "slave_read_only", "0"), "never: b has accepted writes"},
		"the old primary is connecting":    {three(), after("a", "master_replid", "old"), "not yet: a has not followed"},
		"it has needed a full sync":        {three(), after("a", "master_replid2", "0000"), "not yet: a has not followed"},
		"it has restarted":                 {three(), after("a", "run_id", "other"), "not yet: a has not followed"},
		"it is silent":                     {three(), func(e evidence) { e.after["a"] = node{label: "a", err: errSilent} }, "not yet: a does not respond"},
		"two others do not replace it":     {cleanSwitch(3, "a", "b", "c"), after("a", "master_replid2", "0000"), "not yet: a has not followed"},
		"two of five":                      {five(), after("c", "master_replid2", "third"), "not yet: too few servers"},
		"one of them at two addresses": {five(), func(e evidence) {
			e.before["c"] = e.before["a"]
			e.after["c"] = e.after["a"]
		}, "not yet: too few servers"},

		"the old primary has Redis 6": {three(), before("a", "redis_version", "6.2.14"), "never: only Redis 7"},
		"the successor has Redis 6":   {three(), before("b", "redis_version", "6.2.14"), "never: only Redis 7"},
		"the successor is ahead":      {three(), func(e evidence) { setClock(e.after, "b", 9*ms, 10*ms) }, "after 2s"},
		"it was, and has been set":    {three(), func(e evidence) { setClock(e.before, "b", 74*ms, 75*ms) }, "after 15s"},
		"the old primary was behind":  {three(), func(e evidence) { setClock(e.before, "a", -5*ms, 0) }, "after 1s"},
		"it is behind now":            {three(), func(e evidence) { setClock(e.after, "a", -76*ms, -75*ms) }, "never: the clock of b may be 76ms ahead"},
		"the successor is behind": {three(), func(e evidence) {
			setClock(e.before, "b", -time.Hour, -time.Hour)
			setClock(e.after, "b", -time.Hour, -time.Hour)
		}, "after 0s"},
	} {
		tt.change(tt.evidence)
		wait, err := tt.evidence.judge()
		got := fmt.Sprint("after ", wait)
		if _, mayPass := errors.AsType[waitError](err); mayPass {
			got = fmt.Sprint("not yet: ", err)
		} else if err != nil {
			got = fmt.Sprint("never: ", err)
		}
		if !strings.HasPrefix(got, tt.want) {
			t.Errorf("%s: the term is transferred %q, want %q", name, got, tt.want)
		}
	}
}
