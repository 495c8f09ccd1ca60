package access

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
)

func TestEachOverloadIsLoggedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		l := NewLimitLog(hclog.New(&hclog.LoggerOptions{Output: &log}))
		for overload := 1; overload <= 2; overload++ {
			for range 10 {
				l.Record(Connections)
				time.Sleep(time.Minute)
			}
			if n := strings.Count(log.String(), "limit=connections"); n != overload {
				t.Errorf("logged %d lines for %d overloads, want one each", n, overload)
			}
			for _, c := range l.Counts() {
				if c.Recent != (c.Limit == Connections) {
					t.Errorf("limit counter during the overload = %+v, want Recent set only for the connection limit", c)
				}
			}
			time.Sleep(quietPeriod)
			if c := l.Counts()[0]; c.Recent || c.Total != uint64(10*overload) {
				t.Errorf("limit counter after the overload = %+v, want Recent false and a Total of 10 per overload", c)
			}
		}
	})
}
