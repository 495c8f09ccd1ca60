package balance_test

import (
	"fmt"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/balance"
	"github.com/peerhq/peer/selector"
)

func TestConcurrentRequestsOfOneKeyStayTogetherUnlessOverflowIsSet(t *testing.T) {
	for overflow, want := range map[bool][]string{false: {"a GET"}, true: {"a GET", "b GET", "c GET"}} {
		bubble(t, fmt.Sprint("overflow=", overflow), func(t *testing.T) {
			slow := after(time.Second, answer(200))
			f := newTestService(t, func(c *balance.Config) {
				c.Policy = selector.ByKey
				c.Overflow = overflow
			}, slow, slow, slow)
			key := keyOf(f.web, "a c")
			f.tr.Key = func(*http.Request) string { return key }
			var requests sync.WaitGroup
			for range 12 {
				requests.Go(func() { f.send(request("GET", nil)) })
				time.Sleep(time.Millisecond)
			}
			requests.Wait()
			if got := slices.Compact(slices.Sorted(slices.Values(f.takeHits()))); !slices.Equal(got, want) {
				t.Errorf("requests = %q, want %q", got, want)
			}
		})
	}
}
