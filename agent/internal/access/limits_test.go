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
				t.Errorf("%d lines for %d overloads", n, overload)
			}
			for _, c := range l.Counts() {
				if c.Recent != (c.Limit == Connections) {
					t.Errorf("during the overload: %+v", c)
				}
			}
			time.Sleep(quietPeriod)
			if c := l.Counts()[0]; c.Recent || c.Total != uint64(10*overload) {
				t.Errorf("after the overload: %+v", c)
			}
		}
	})
}
