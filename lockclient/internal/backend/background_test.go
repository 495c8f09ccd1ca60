package backend

import "testing"

// Each letter is a queued call: b for one in the background, such as a ping, and c for that of a caller.
func TestLoneCallerGetsABatchOfItsOwn(t *testing.T) {
	for queue, want := range map[string]int{"c": 1, "cb": 1, "bc": 1, "bbcb": 2, "bb": 2, "cc": 2, "bcbc": 4} {
		var calls []*call
		for _, kind := range queue {
			c := &call{callerCtx: t.Context()}
			if kind == 'b' {
				c.callerCtx = Background()
			}
			calls = append(calls, c)
		}
		if got := apartFromLoneCaller(calls); got != want {
			t.Errorf("of the calls %s, the first batch has %d, want %d", queue, got, want)
		}
	}
}
