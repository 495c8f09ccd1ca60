package httpapi_test

import (
	"bufio"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// A client stops reading for an hour while lock events flood the feed. It stays connected and still
// receives a user event, which also appears on the page. The client does not delay shutdown.
func TestSlowReaderStillGetsUserEventDuringLockEventFlood(t *testing.T) {
	t.Run("reader", func(t *testing.T) { testBusyReader(t, "") })
	t.Run("handler", func(t *testing.T) { testBusyReader(t, "?handle=deploy&handler=h") })
}

func testBusyReader(t *testing.T, query string) {
	testenv.Bubble(t, func(t *testing.T) {
		a := newFakeAgent()
		e := startServer(t, a)
		resp, err := e.local.Get("http://localhost/v1/events" + query)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		flood := func() {
			for range 2000 {
				a.emit(api.EventLockAcquired, "a acquired lock order")
			}
			synctest.Wait()
		}
		flood()
		a.emit(api.EventUser, "b sent deploy")
		flood()
		time.Sleep(time.Hour)

		if !strings.Contains(e.get("/page.json").body, "b sent deploy") {
			t.Error("the page does not show the deploy event")
		}
		lines := bufio.NewReader(resp.Body)
		for line := ""; line != "event: user_event"; {
			line = readLines(t, lines, 1)[0]
			if line == ": still here" {
				t.Fatal("the reader did not get the deploy event")
			}
		}
		began := time.Now()
		e.close()
		if took := time.Since(began); took > time.Second {
			t.Errorf("the shutdown took %v, want at most 1s", took)
		}
	})
}
